package pgsource

import (
	"fmt"
	"slices"
)

// upgradeWarning warns of a table whose updates will fail on PostgreSQL 18 if it has REPLICA IDENTITY FULL.
// An older server can't be given the publication's option in advance.
func (s *State) upgradeWarning(t tree) []Finding {
	i := slices.IndexFunc(t, func(r relation) bool { return r.leaf() && len(r.Stored) > 0 })
	if i < 0 || s.session.Version >= versionGenerated {
		return nil
	}

	const text = "%s has the generated column %s. With REPLICA IDENTITY FULL, its updates and deletes will fail after an upgrade to PostgreSQL 18. " +
		"After that upgrade, and before the application starts, run %s"
	remedy := Script(s.alter("SET (publish_generated_columns = stored)"))
	return []Finding{{Text: fmt.Sprintf(text, showTable(t[i].name()), show(t[i].Stored[0]), remedy)}}
}
