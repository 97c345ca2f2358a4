package pgsource

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

// publication is a capture's row of pg_publication, with its members.
type publication struct {
	name string

	OID       uint32 // 0 if there is none
	Xmin      uint32
	Owned     bool
	AllTables bool
	Complete  bool // it has all four kinds of changes, under the OIDs of leaves
	Updates   bool // it has updates or deletes, which need a replica identity
	Stored    bool // it has stored generated columns
	Schemas   []string
	Members   []member
}

// member is a row of pg_publication_rel.
type member struct {
	OID, Table uint32
	Partial    bool // it has a column list or a row filter
}

const publicationSQL = `
SELECT json_build_object(
	'OID', p.oid::int8, 'Xmin', p.xmin::text::int8, 'Owned', pg_has_role(p.pubowner, 'USAGE'), 'AllTables', p.puballtables,
	'Complete', p.pubinsert AND p.pubupdate AND p.pubdelete AND p.pubtruncate AND NOT p.pubviaroot,
	'Updates', p.pubupdate OR p.pubdelete,
	'Stored', to_jsonb(p)->>'pubgencols' = 's',
	'Schemas', ARRAY(SELECT nspname FROM pg_publication_namespace JOIN pg_namespace n ON n.oid = pnnspid WHERE pnpubid = p.oid ORDER BY 1),
	'Members', (
		SELECT json_agg(json_build_object('OID', oid::int8, 'Table', prrelid::int8, 'Partial', prqual IS NOT NULL OR prattrs IS NOT NULL) ORDER BY oid)
		FROM pg_publication_rel WHERE prpubid = p.oid))
FROM pg_publication p WHERE p.pubname = $1`

func (c *Conn) readPublication(ctx context.Context) (publication, error) {
	var p publication
	err := c.QueryRow(ctx, publicationSQL, c.source.object).Scan(&p)
	if errors.Is(err, pgx.ErrNoRows) {
		err = nil
	}
	p.name = c.source.object
	return p, err
}

// tables returns the OIDs of the members' tables.
func (p publication) tables() []uint32 {
	return xslices.Map(p.Members, func(m member) uint32 { return m.Table })
}

// member returns the entry of a table, or the zero value.
func (p publication) member(table uint32) member {
	return xslices.Find(p.Members, func(m member) bool { return m.Table == table })
}

// membership returns the OID of the entry that publishes all changes of a table, or 0.
// A partition's own column list or row filter overrides that entry.
func (p publication) membership(t tree) uint32 {
	if !p.Complete || slices.ContainsFunc(t, func(r relation) bool { return p.member(r.OID).Partial }) {
		return 0
	}
	return p.member(t.root().OID).OID
}
