package pgsource

import (
	"context"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/capture"
)

// ownSQL is the condition that the catalog row p is neither built in, nor a part of an extension.
const ownSQL = `p.oid >= 16384 AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = p.tableoid AND objid = p.oid AND deptype = 'e')`

// typeSQL finds an enum or a domain by its name, or else by the OID to which that is bound.
const typeSQL = `SELECT json_build_object('oid', oid::int8, 'name', json_build_object('schema', nspname, 'name', typname))
FROM (SELECT p.tableoid, p.*, nspname FROM pg_type p JOIN pg_namespace n ON n.oid = typnamespace
	WHERE typname = $1 AND nspname = ANY ($2::name[]) OR p.oid = $3 ORDER BY typname <> $1, array_position($2, nspname) LIMIT 1) p
WHERE typtype = 'e' OR typtype = 'd' AND typcollation IN (0, 100) AND ` + ownSQL

// typeAsColumnSQL stands in for pg_attribute. It has a column of each type.
const typeAsColumnSQL = `(SELECT a.*, t.xmin FROM pg_type t, json_populate_record(NULL::pg_attribute,
	json_build_object('attrelid', t.oid, 'atttypid', t.oid, 'atttypmod', -1, 'attnum', 1, 'attisdropped', false)) a WHERE t.oid = ANY ($1::oid[])) a,`

// calledSQL finds the schema of a function, unless the types of the arguments would decide it.
const calledSQL = `SELECT json_build_object('name', json_build_object('schema', min(nspname::text), 'name', $1::name))
FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace WHERE proname = $1 AND nspname = ANY ($2::name[])
HAVING count(DISTINCT nspname) = 1 AND bool_and(` + ownSQL + `)`

// notBuiltInSQL takes an array of [capture.ObjectName], and returns those that the application can give a meaning.
const notBuiltInSQL = `SELECT o FROM json_array_elements($1) o WHERE o->>'schema' <> '' OR NOT CASE WHEN o->>'call' = 'true'
	THEN EXISTS (SELECT FROM pg_proc WHERE proname = (o->>'name')::name AND pronamespace = 'pg_catalog'::regnamespace)
	ELSE EXISTS (SELECT FROM pg_type WHERE typname = (o->>'name')::name AND typnamespace = 'pg_catalog'::regnamespace) END`

// addObjects describes the state's objects. It forgets the built-in ones, so that they cost a look nothing.
func (c *Conn) addObjects(ctx context.Context, s *State) (err error) {
	if len(s.objects) == 0 {
		return nil
	}
	if s.objects, err = collect[capture.ObjectName](ctx, c, notBuiltInSQL, s.objects); err != nil {
		return err
	}
	for _, name := range s.objects {
		if err := c.addObject(ctx, s, name); err != nil {
			return err
		}
	}
	return nil
}

// addObject adds what a name means to the catalog, if that is the application's own.
func (c *Conn) addObject(ctx context.Context, s *State, name capture.ObjectName) error {
	schemas := []string{name.Schema}
	if name.Schema == "" {
		schemas = slices.Concat([]string{"pg_catalog"}, s.Database.SearchPath)
	}
	query, args := calledSQL, []any{name.Name, schemas}
	if !name.Call {
		query = typeSQL
		args = append(args, s.Names.TypeOID(name.TableName, s.Publication))
	}
	found, err := collect[capture.Object](ctx, c, query, args...)
	if err != nil || len(found) == 0 {
		return err
	}
	o := found[0]
	o.Written = name
	var as column
	if name.Call {
		o.Function, err = DescribeFunction(o.Name, func(query string, into *string) error { return c.QueryRow(ctx, query).Scan(into) })
	} else {
		err = c.QueryRow(ctx, strings.Replace(columnsSQL, "pg_attribute a,", typeAsColumnSQL, 1), []uint32{o.OID}).Scan(&as)
	}
	o.Column = as.Column
	s.types = append(s.types, as.Types...)
	s.Objects = append(s.Objects, o)
	return err
}

// objectNames returns the names of the types and functions that matter to a state.
func (s *State) objectNames() (names []string) {
	for _, name := range s.objects {
		names = append(names, name.Name)
	}
	for _, o := range s.Objects {
		names = append(names, o.Function.Parts...)
	}
	return names
}
