package pgsource

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

// narrowSQL returns the tables of which a publication may omit columns. With REPLICA IDENTITY FULL, their updates would fail.
// From PostgreSQL 18 on, that includes the generated columns that a table may get later.
const narrowSQL = `WITH RECURSIVE narrow (oid) AS (
	SELECT prrelid FROM pg_publication_rel WHERE prattrs IS NOT NULL
	UNION SELECT attrelid FROM pg_attribute WHERE attgenerated = 'v'
	UNION SELECT c.oid FROM pg_class c, pg_publication p WHERE to_jsonb(p)->>'pubgencols' = 'n' AND (puballtables
		OR (p.oid, c.oid) IN (SELECT prpubid, prrelid FROM pg_publication_rel)
		OR (p.oid, relnamespace) IN (SELECT pnpubid, pnnspid FROM pg_publication_namespace))
	UNION SELECT inhrelid FROM pg_inherits JOIN narrow ON inhparent = oid
) SELECT oid FROM narrow`

// Migrations names the migrations that PostgreSQL fails once the tables of a state are published, each with its prevention.
func (c *Conn) Migrations(ctx context.Context, s *State) ([]Finding, error) {
	narrow, err := collect[uint32](ctx, c, narrowSQL)
	if err != nil {
		return nil, fmt.Errorf("read the publications of the source %s: %w", c.source, err)
	}
	const keyless = "while a migration replaces the key of a published table, updates and deletes fail"
	unpublish := "begin that migration with " + Script(s.alter("DROP TABLE …"))
	full := Finding{Text: keyless + ". This prevents it, but writes the whole old row to the WAL for each of them. " +
		"No publication may then list the table's columns. A new table or partition needs it, too:"}
	var all, upgrades []Finding
	for _, table := range s.Tables {
		t := s.trees[table.Identity.OID]
		switch {
		case table.Refusal != "":
		case slices.ContainsFunc(t, func(r relation) bool { return slices.Contains(narrow, r.OID) }):
			all = append(all, Finding{Text: fmt.Sprintf("%s. Don't give %s REPLICA IDENTITY FULL, because a publication has a column list or omits generated columns. "+
				"Use one transaction, and %s", keyless, showTable(table.TableName), unpublish)})
		default:
			for _, r := range t {
				if r.leaf() && r.ReplicaIdentity != identityFull {
					full.SQL = xslices.AppendNew(full.SQL, "ALTER TABLE "+Quote(r.name())+" REPLICA IDENTITY FULL")
				}
			}
			if !t.blocked(versionGenerated, false) { // otherwise Check has the warning
				upgrades = append(upgrades, s.upgradeWarning(t)...)
			}
		}
	}
	if len(full.SQL) > 0 {
		all = append(append(all, full), upgrades...)
	}
	for _, o := range s.Objects {
		if o.Written.Call {
			all = append(all, Finding{Text: fmt.Sprintf("a view calls function %s, so change it in the target, too. If the target is in this database, "+
				"DROP FUNCTION can fail, as with any view. Use CREATE OR REPLACE, or first take the call out of the sink's file.", o.Name)})
		}
	}
	refused := "SET UNLOGGED"
	if s.session.Version >= versionGenerated {
		refused += ", and SET EXPRESSION of a virtual column,"
		all = append(all, Finding{Text: "with REPLICA IDENTITY FULL, a new virtual generated column makes updates and deletes fail. " +
			"Declare it STORED, and give new publications publish_generated_columns = stored."})
	}
	return append(all, Finding{Text: "PostgreSQL refuses " + refused + " for a published table. Use one transaction, and " + unpublish}), nil
}
