package health

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/skipped"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/waltz"
)

// skippedWait limits the search of what a sink has passed since its last checkpoint.
const skippedWait = time.Second

// judgeSkipped names the kinds with locks that the active version of a sink neither applies nor ignores. Many sinks want
// only some kinds. So only a kind that is newer than the version is a problem: the file's author could not know it.
func (in *inspector) judgeSkipped(ctx context.Context, v *View, db viewdb.DB) error {
	if v.kind != "sink" || v.Role != Active || v.captured || v.Foreign {
		return nil
	}
	all := in.skippedKinds(ctx, v, db)
	if len(all) == 0 {
		return nil
	}
	shown, err := db.State().Shown(ctx, v.Name)
	if err != nil {
		return err
	}

	const remedy = "If the tables need such events, add a rule, and rebuild them. Otherwise list the kinds in source.ignore."
	var old []string
	for _, first := range all {
		if first.Time.UnixMilli() <= shown.Created {
			old = append(old, fmt.Sprintf("%q", first.Kind))
			continue
		}
		const text = "It skips the kind %q, which takes locks, and first appeared after this version was built, as transaction %d:%d. So its reports may be wrong. %s"
		v.addWith(runbook.ReportBroken, Warn, fmt.Sprintf(text, first.Kind, first.Partition, first.ID, remedy), "")
	}
	if len(old) > 0 {
		v.notice("", "It skips these kinds, which take locks: "+strings.Join(old, ", ")+". "+remedy)
	}
	return nil
}

// skippedKinds returns what can be found quickly. Errors are left out: other findings report a log or a database that
// does not answer, and nobody needs a privilege on the checkpoints.
func (in *inspector) skippedKinds(ctx context.Context, v *View, db viewdb.DB) []skipped.Transaction {
	if v.coverage == nil || in.o.Client == nil {
		partitions := xslices.Map(v.rows, func(r driver.Row) waltz.Partition { return r.Partition })
		all, _ := skipped.StoredKinds(ctx, db.State(), v.stored(), partitions)
		return all
	}

	limited, cancel := context.WithTimeout(ctx, skippedWait)
	defer cancel()
	all, err := skipped.Kinds(limited, applier.FromClient(in.o.Client), db.State(), v.stored(), *v.coverage)
	if err != nil && limited.Err() != nil {
		v.add(Note, "The search for kinds that it skips has not reached its high-water mark. This searches the whole log:", in.source.Command("verify"))
	}
	return all
}
