package health

import (
	"context"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/waltz"
)

// judgeSkipped names the kinds with locks that the active version of a sink neither applies nor ignores. Many sinks want
// only some kinds. So only a kind that is newer than the version is a problem: the file's author could not know it.
func (in *inspector) judgeSkipped(ctx context.Context, v *View, db viewdb.DB) error {
	if v.kind != "sink" || v.Role != Active || v.captured || v.Foreign {
		return nil
	}
	record, err := db.State().SkipRecord(ctx, v.stored(), v.coverage)
	if err != nil {
		return err
	}
	if gap := record.Gap(); gap != "" {
		v.notice("", "Not all kinds that it skips are known, so reads for a decision get 503: "+gap+".")
	}

	all := record.Uncovered(func() map[waltz.Header]string {
		if in.o.Client == nil {
			return nil
		}
		return concern.KindNames(ctx, in.o.Client)
	})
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
		v.notice("", "It skips these kinds, which take locks: "+strings.Join(old, ", ")+". So reads for a decision are refused. "+remedy)
	}
	return nil
}
