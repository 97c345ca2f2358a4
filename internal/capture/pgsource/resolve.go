package pgsource

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
)

// resolveSQL finds any kind of relation, because each kind hides a table in a later schema.
const resolveSQL = `
SELECT json_build_object('schema', n.nspname, 'name', c.relname, 'identity', json_build_object(
	'oid', c.oid::int8, 'view', c.relkind = 'v', 'publication', $4::int8))
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relname = ANY ($1::name[]) AND n.nspname = ANY ($2::name[]) OR c.oid = ANY ($3::oid[])`

const similarSQL = `
SELECT json_build_object('schema', n.nspname, 'name', c.relname)
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE lower(c.relname) = lower($1 COLLATE "C") AND c.relkind IN ('r', 'p') AND c.relpersistence <> 't' AND n.nspname <> ALL ($2::name[])
ORDER BY n.nspname, c.relname LIMIT 3`

// resolve returns the OIDs of the relations that the names of a state mean, and notes the missing ones.
func (c *Conn) resolve(ctx context.Context, s *State) ([]uint32, error) {
	tables, schemas := s.searched()
	var bound []capture.BoundTable
	for _, digest := range slices.Sorted(maps.Keys(s.Names)) {
		for _, b := range s.Names[digest] {
			bound = append(bound, b)
			tables = append(tables, b.Last.Name)
			schemas = append(schemas, b.Last.Schema)
		}
	}
	known := xslices.Map(bound, func(b capture.BoundTable) uint32 { return b.OID })
	candidates, err := collect[capture.Table](ctx, c, resolveSQL, tables, schemas, known, int64(s.Publication))
	if err != nil {
		return nil, err
	}
	catalog := capture.Catalog{Database: s.Database, Tables: candidates}
	for _, b := range bound {
		if t := b.Table(&catalog); t != nil && t != catalog.Find(b.Written) && slices.Contains(s.names, b.Written) {
			s.names = xslices.AppendNew(s.names, t.TableName)
		}
	}
	var oids []uint32
	for _, name := range s.names {
		if t := catalog.Find(name); t != nil {
			oids = xslices.AppendNew(oids, t.Identity.OID)
			continue
		}
		similar, err := collect[capture.TableName](ctx, c, similarSQL, name.Name, s.session.Logs)
		if err != nil {
			return nil, err
		}
		s.Missing[name] = s.missing(name, similar)
	}
	return oids, nil
}

// searched returns the names of the tables, and of all schemas in which they may be.
func (s *State) searched() (tables, schemas []string) {
	schemas = slices.Clone(s.Database.SearchPath)
	for _, name := range s.names {
		tables = append(tables, name.Name)
		if name.Schema != "" && !slices.Contains(schemas, name.Schema) {
			schemas = append(schemas, name.Schema)
		}
	}
	return tables, schemas
}

func (s *State) missing(name capture.TableName, similar []capture.TableName) string {
	text := "the source has no table " + showTable(name)
	if name.Schema == "" {
		text += fmt.Sprintf(" in its search path (%s)", list(s.Database.SearchPath, show))
	}
	if len(similar) > 0 {
		return text + ": correct the name in the view; the source has " + list(similar, showTable)
	}
	return text + ": create it, or correct the name in the view"
}
