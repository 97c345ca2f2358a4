package pgsource

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
)

// rights says what keeps the role from reading a table.
type rights struct {
	OID      uint32
	NoSchema bool
	Denied   []int // the numbers of columns
	Filtered bool  // by row security
}

const rightsSQL = `
SELECT json_build_object(
	'OID', c.oid::int8,
	'NoSchema', NOT has_schema_privilege(c.relnamespace, 'USAGE'),
	'Denied', ARRAY(SELECT attnum FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT has_column_privilege(c.oid, attnum, 'SELECT')),
	'Filtered', row_security_active(c.oid))
FROM pg_class c WHERE c.oid = ANY ($1::oid[])`

func (c *Conn) readRights(ctx context.Context, oids []uint32) (map[uint32]rights, error) {
	all, err := collect[rights](ctx, c, rightsSQL, oids)
	byTable := map[uint32]rights{}
	for _, r := range all {
		byTable[r.OID] = r
	}
	return byTable, err
}

// Unmet returns why a need can't be captured, with a remedy, or "". It does not look at the publication.
func (s *State) Unmet(need capture.Need) string {
	return strings.ReplaceAll(xslices.Join(s.unmet(need), "; ", Finding.String), ";; ", "; ")
}

func (s *State) unmet(need capture.Need) []Finding {
	var findings []Finding
	add := func(text string, sql ...string) {
		findings = append(findings, Finding{Text: text, SQL: sql, Table: &need.Table})
	}
	t := s.Find(need.Table)
	if t == nil {
		if text := s.Missing[need.Table]; text != "" {
			add(text)
		} else {
			add(s.missing(need.Table, nil))
		}
		return findings
	}
	if refusal, is := s.refusals[t.Identity.OID]; is {
		add(refusal.Text, refusal.SQL...)
		if len(refusal.SQL) == 0 {
			return findings
		}
	}
	table := showTable(t.TableName)
	used := slices.Clone(t.Key)
	for _, name := range need.Columns {
		switch c := t.Column(name); {
		case c == nil:
			add(fmt.Sprintf("%s has no column %s: add it, or correct the view", table, show(name)))
		case c.Refusal != "":
			add(c.Refusal)
		default:
			used = append(used, c.Number)
		}
	}
	role := s.session.Role
	r := s.rights[t.Identity.OID]
	if r.NoSchema {
		add(fmt.Sprintf("role %s may not use schema %s", show(role), show(t.Schema)),
			fmt.Sprintf("GRANT USAGE ON SCHEMA %s TO %s", quote(t.Schema), quote(role)))
	}
	keyUnknown := len(t.Key) == 0
	if slices.ContainsFunc(r.Denied, func(number int) bool { return keyUnknown || slices.Contains(used, number) }) {
		add(fmt.Sprintf("role %s may not read %s", show(role), table),
			fmt.Sprintf("GRANT SELECT ON %s TO %s", Quote(t.TableName), quote(role)))
	}
	if text := s.Filtered(need.Table); text != "" {
		add(text)
	}
	return findings
}

// Filtered says that row security hides rows of a table, or returns "". The remedy has no SQL to
// paste, because nothing tells whether the application uses the role, too.
func (s *State) Filtered(name capture.TableName) string {
	t := s.Find(name)
	if t == nil || !s.rights[t.Identity.OID].Filtered {
		return ""
	}
	return fmt.Sprintf("row security hides rows of %s from role %s, but a capture gets all rows, and its views show them to every reader: "+
		"give Waltz a role of its own, with REPLICATION, SELECT and BYPASSRLS. "+
		"Never give BYPASSRLS to a role that the application uses, because no policy would apply to it", showTable(t.TableName), show(s.session.Role))
}
