// Package reports gives a service materialized views of its own tables. A program with package
// [applier/service] needs only [Select] from here:
//
//	var revenue = service.NewReport[Revenue]("revenue", reports.Select(`
//		SELECT plan, sum(cents) AS cents FROM invoices GROUP BY plan`))
//
// It is a separate package because it links an SQL parser, which a program without reports does not
// need. [The manual] has the rules.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [The manual]: https://github.com/waltz-log/waltz/blob/main/docs/services/reports.md
package reports

import (
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/internal/applying/materialize"
)

// Select returns a SELECT for [service.NewReport]. [service.Open] checks it.
func Select(sql string) service.ReportQuery { return materialize.Query(sql) }
