package health

import (
	"context"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/pglog/identity"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

// identityFindings says whether the log's database is production, and the only primary of its address.
func (m *Monitor) identityFindings(ctx context.Context, served bool) (all []Finding) {
	add := func(level Level, text, command string) {
		all = append(all, Finding{Level: level, About: "log", Text: text, Command: command, Runbook: runbook.DatabaseCopy})
	}

	switch v, err := identity.Of(m.o.Client).Read(ctx); {
	case err != nil:
		add(Unknown, fmt.Sprintf("It is not known whether its database is production (%v).", err), "")
	case v.Staging:
		add(Note, "Its address says that this is staging, so reactions run without a promotion.", "")
	case v.Unconfirmed() && !v.Standby:
		level, result := Note, ""
		if v.Record.Policy != 0 { // a service with reactions has used the log
			level, result = Bad, ", so reactions are held"
		}
		text := fmt.Sprintf("Its database may be a copy%s: %s. In staging, add environment=staging to the log's address. ", result, v.Doubt)
		source := xslices.Find(m.o.Sources(), func(s Source) bool { return s.DB != "" })
		source.environ = m.o.Environ

		// A loss that an instance has recorded says more, and so explains this finding.
		all = append(all, Finding{
			Level: level, About: "log", Text: text + nextSteps(m.o.keptBefore(ctx, v.Record.Doubted)), Command: m.o.resumeCommand(source),
			Runbook: runbook.DatabaseCopy, guide: runbook.AfterCopy, stage: wentBack, afterSetback: true,
		})
	}

	if hosts := m.logDB.Client().Follower().Primaries(ctx); len(hosts) > 1 {
		add(Bad, "Its address has two primaries: "+strings.Join(hosts, " and ")+". Instances use the highest timeline. Stop the other server, and keep its disk.", "")
	} else if len(hosts) == 1 && !served {
		add(Warn, "Of the hosts in its address, only "+hosts[0]+" answers as a primary. If a failover has replaced that server, start no instance: bring the newer one back first.", "")
	}
	return all
}
