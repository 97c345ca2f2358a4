package health

import (
	"os"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/migrations"
)

// OfSchema returns the verdict on the version of Waltz's tables in a database.
func OfSchema(address string, has, known int64) Verdict {
	var findings []Finding
	if has != known {
		f := otherSchema(viewdb.Place{Name: "database " + safeurl.Show(address), Address: address}, has, known, os.Environ())
		findings = append(findings, f)
	}
	return newVerdict(newPart(PartViews, "only the migrations were checked", findings))
}

// otherSchema returns the finding for a place whose tables are not those of this release.
func otherSchema(p viewdb.Place, has, known int64, environ []string) Finding {
	f := Finding{Level: Unknown, About: p.Name, Command: "waltz migrate up " + dbFlag(p, environ...), Runbook: runbook.Database}
	switch {
	case has == 0:
		f.Text = "It lacks these tables of Waltz. If the address is right, run:"
	case has < known && has >= migrations.Inspectable:
		f.Text = "Waltz's tables are those of an earlier release, or one is missing. Its programs may keep running. Run:"
	case has < known:
		f.Text = "Waltz's tables are those of an earlier release. Stop its programs, and run:"
	default:
		f.Text = "Waltz's tables are those of a later release. Use the command waltz of that release."
		f.Command = ""
	}
	return f
}
