package health

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/waltz"
)

// setback means that the log has gone back in time, or may have. Reactions then wait for the command resume, and
// views may be ahead. It is the cause of much else, so the verdict shows it first, and as a problem of the log.
type setback struct {
	what    string // continues "It" or "the log"
	page    runbook.Page
	guide   string
	since   time.Time // the log has all transactions from before; zero if that is not known
	command string
}

func (t *tally) lostTail(ctx context.Context, losses []string) *setback {
	noticed, _ := t.versions[0].FirstNoticed(ctx, losses) // the finding is right without a time
	return t.o.lostTailSetback(ctx, t.source, noticed)
}

func (o *Options) lostTailSetback(ctx context.Context, s Source, noticed time.Time) *setback {
	return &setback{
		what: "has lost committed transactions, as after a failover of its database", page: runbook.LostTail, guide: runbook.AfterLostTail,
		since: o.keptBefore(ctx, noticed), command: o.resumeCommand(s),
	}
}

func (o *Options) restoreSetback(ctx context.Context, s Source) *setback {
	return &setback{
		what: "was restored", page: runbook.Reactions, guide: runbook.AfterRestore,
		since: o.restoredUntil(ctx), command: o.resumeCommand(s),
	}
}

// addAhead says that a view has transactions that the log lacks, and notes the setback that this proves.
func (in *inspector) addAhead(ctx context.Context, v *View) {
	v.addUnfit("It has transactions that this log lacks, as after a restore or a forced repair.", " --allow-incomplete")
	setAfterSetback(v.Findings)
	v.Findings[len(v.Findings)-1].Stands = true

	switch {
	case in.ahead != nil || v.Role == Retired || v.replacing:
	case v.rows[0].LogID == in.o.Client.LogID():
		in.ahead = in.o.lostTailSetback(ctx, in.source, time.Time{})
	default:
		in.ahead = in.o.restoreSetback(ctx, in.source)
	}
}

// resumeCommand returns the command for the services of a source. It lists and asks before it changes anything.
func (o *Options) resumeCommand(s Source) string {
	if s.DB == "" {
		return "waltz resume " + o.LogFlags
	}
	return "waltz resume " + s.dbFlag() + " " + o.LogFlags
}

// nextSteps tells what to do after a setback. The command follows it.
func nextSteps(since time.Time) string {
	return sendAgain(since) + ", and check the open tasks. Then resume each service:"
}

func sendAgain(since time.Time) string {
	requests := "the lost requests"
	if !since.IsZero() {
		requests = "the requests that have succeeded since " + since.UTC().Format(time.RFC3339)
	}
	return "If this is production, follow the runbook: send again " + requests
}

// finding returns the setback as a problem, after a first sentence.
func (s *setback) finding(about, first string) Finding {
	return Finding{Level: Bad, About: about, Text: first + " " + nextSteps(s.since), Command: s.command, Runbook: s.page, guide: s.guide}
}

// withSetback adds a setback to the part of the log: the earliest one that services have recorded, or else one that
// has left a view ahead.
func withSetback(log Part, seen []sourceResult) Part {
	var holding []*setback
	var ahead *setback
	for _, r := range seen {
		if r.inspection.err == nil {
			holding = append(holding, r.inspection.value.setbacks...)
			ahead = cmp.Or(ahead, r.inspection.value.ahead)
		}
	}

	var cause Finding
	var state string
	explained := slices.ContainsFunc(problems(log.Findings), func(f Finding) bool { return f.stage == wentBack })
	switch {
	case log.Level == Absent:
		return log
	case len(holding) > 0:
		s := slices.MinFunc(holding, func(a, b *setback) int { return a.since.Compare(b.since) })
		cause = s.finding("log", "It "+s.what+", so reactions are held.")
		state = "waits for resume: "
	case ahead != nil && !explained:
		text := "It " + ahead.what + ", so views are ahead of it. Their tables may be the only trace of the lost events: dump them before you rebuild them. "
		cause = Finding{Level: Bad, About: "log", Text: text + sendAgain(ahead.since) + ".", Runbook: runbook.ViewMisfit, guide: ahead.guide}
		state = "has gone back: "
	default:
		return log
	}
	cause.stage = wentBack
	return newPart(PartLog, state+log.Summary, slices.Concat([]Finding{cause}, log.Findings, log.risks))
}

// noticeMax is how long a process may need to notice a setback. Meanwhile, others may append to the log.
const noticeMax = 10 * time.Second

// keptBefore returns the time of the last transaction that has certainly survived a setback which was noticed at some
// time. An earlier answer does no harm, because a request that has survived only gets its answer again.
func (o *Options) keptBefore(ctx context.Context, noticed time.Time) time.Time {
	if noticed.IsZero() || o.Client == nil {
		return time.Time{}
	}

	limit := noticed.Add(-noticeMax)
	times, err := o.timesOf(ctx, func(ctx context.Context, p waltz.Partition) (waltz.ID, error) {
		next, err := o.Client.At(ctx, p, limit)
		return next - 1, err
	})

	switch {
	case err != nil:
		return time.Time{}
	case len(times) == 0: // the log is younger than the limit
		return limit
	case o.LogDatabase != "": // all partitions go back to the same moment
		return slices.MaxFunc(times, time.Time.Compare)
	}
	return slices.MinFunc(times, time.Time.Compare)
}

// restoredUntil returns the time of the earliest cut of the last restore.
func (o *Options) restoredUntil(ctx context.Context) time.Time {
	if o.Client == nil {
		return time.Time{}
	}
	ctx, cancel := context.WithTimeout(ctx, o.Timeout/8)
	defer cancel()
	ancestors, err := o.Client.Ancestors(ctx)
	if err != nil || len(ancestors) == 0 {
		return time.Time{}
	}

	cuts := ancestors[len(ancestors)-1].Cuts
	times, err := o.timesOf(ctx, func(_ context.Context, p waltz.Partition) (waltz.ID, error) { return cuts[p], nil })
	if err != nil || len(times) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(times, time.Time.Compare)
}

// timesOf returns the time of one transaction in each partition that has one.
func (o *Options) timesOf(ctx context.Context, choose func(context.Context, waltz.Partition) (waltz.ID, error)) ([]time.Time, error) {
	const askingMax = 64
	ctx, cancel := context.WithTimeout(ctx, o.Timeout/8)
	defer cancel()

	times, err := parallel.Collect(ctx, o.Client.Partitions(), askingMax, func(ctx context.Context, p waltz.Partition) (time.Time, error) {
		id, err := choose(ctx, p)
		if err != nil || id == waltz.None {
			return time.Time{}, err
		}
		found, err := o.Client.Fetch(ctx, p, []waltz.ID{id})
		if err != nil {
			return time.Time{}, err
		}
		return found[0].Time, nil
	})
	return slices.DeleteFunc(times, time.Time.IsZero), err
}
