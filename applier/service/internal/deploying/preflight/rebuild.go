package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/waltz-log/waltz/applier/service/internal/applying/project"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/survey"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/plural"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// checkRebuild applies, in memory, the transactions that the release's tables still lack.
func checkRebuild(ctx context.Context, f *inspection) error {
	if refused := f.found.Err() != nil; refused { // that refusal names the cause better
		return nil //nolint:nilerr // the findings have the refusal
	}

	if err := f.joinRebuild(ctx); err != nil {
		return err
	}

	r := f.joined.rebuild
	err := r.Finish(ctx)
	switch obstacle, refused := errors.AsType[*replay.Obstacle](err); {
	case errors.Is(err, waltz.ErrTrimmed):
		f.found.Add(findings.Unchecked, findings.Service, f.Name, "whether the tables can apply the log: "+err.Error())
	case refused:
		f.found.Refuse(findings.Kind, f.decoder.KindName(obstacle.Header), f.explain(obstacle))
	case err != nil:
		return err
	case r.Repeated != nil:
		f.found.Add(findings.Warning, findings.Kind, f.decoder.KindName(r.Repeated.Header), f.explain(r.Repeated).Error())
	}
	return nil
}

// joinRebuild starts the replay of checkRebuild, or extends it to the present end of the log.
func (f *inspection) joinRebuild(ctx context.Context) (err error) {
	r := cmp.Or(f.joined.rebuild, &replay.Rebuild{Scan: &f.scan, Understand: f.decoder.Understand, CheckIndexLocks: project.CheckIndexLocks})
	r.Ends = map[waltz.Partition]waltz.ID{}
	for _, p := range f.partitions() {
		if r.Ends[p], err = f.Log.HighWaterMark(ctx, p); err != nil {
			return err
		}
	}
	if f.own.Opened() && !f.own.Record.Building {
		r.Marks = f.own.Marks
	} else if r.Letters, err = f.knownLetters(ctx); err != nil {
		return err
	}

	if f.joined.rebuild == nil {
		f.joined.rebuild = r
		r.Start()
	}
	return nil
}

// describeRebuild says how many events new tables have yet to apply, and what would slow them down.
func describeRebuild(ctx context.Context, f *inspection) error {
	r := f.joined.rebuild
	if r == nil || r.Marks != nil {
		return nil
	}
	for p, end := range r.Ends {
		f.rebuildEvents += int64(max(end-f.own.Marks[p], 0))
	}
	if f.rebuildEvents == 0 {
		return nil
	}

	text := "the new tables apply " + plural.Count(f.rebuildEvents, "event")
	unbuilt := f.rebuildEvents
	if f.serving != nil {
		unbuilt = 0
	}
	if v := cmp.Or(f.serving, f.own); v.DB != nil {
		// The advice is no warning, because a strict plan must not fail for a setting that its user can't change.
		if advice, _ := v.Catalog().SlowRebuild(ctx, append(f.Program.TableNames(), viewstate.KeysTable), unbuilt); advice != "" {
			text += "; " + advice
		}
	}
	f.found.Will(findings.Fill, findings.Service, f.Name, text)
	return nil
}

// checkOpenLetters warns if finished tables with dead letters would replace those that serve. They may have got
// such letters after a rollback. Tables that are still being built are left to checkRebuild.
func checkOpenLetters(ctx context.Context, f *inspection) error {
	replaces := f.serving != nil && f.serving != f.own
	if !replaces || f.replayable(f.own) != nil || f.own.Record.Building {
		return nil //nolint:nilerr // such tables have no letters to read
	}

	var open int
	err := f.own.State().EachLetter(ctx, viewstate.Service(f.Name), func(l viewstate.Letter) {
		if !l.Discarded {
			open++
		}
	})
	if open > 0 {
		const text = "the tables of version %d lack %s, and after the takeover, requests for the affected rows get status 503: " +
			"first retry or discard the dead letters that waltz dead list --version %[1]d shows"
		f.found.Add(findings.Warning, findings.Service, f.Name, fmt.Sprintf(text, f.own.Number, plural.Count(open, "transaction")))
	}
	return err
}

// knownLetters returns the dead letters that an operator has met already.
func (f *inspection) knownLetters(ctx context.Context) (map[replay.Position]bool, error) {
	all := map[replay.Position]bool{}
	for _, v := range []*survey.Version{f.own, f.serving} {
		if v == nil || f.replayable(v) != nil {
			continue
		}
		err := v.State().EachLetter(ctx, viewstate.Service(f.Name), func(l viewstate.Letter) {
			all[replay.Position{Partition: l.Partition, ID: l.ID}] = true
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (f *inspection) explain(o *replay.Obstacle) error {
	if reason, stops := errors.AsType[*model.Stop](o.Reason); stops {
		return f.decoder.Named(reason)
	}
	return fmt.Errorf("transaction %s would become a dead letter, and new tables are not ready until it is applied or discarded: %w", o.At, o.Reason)
}

// findVoids makes the replays skip void transactions, as new tables do.
func findVoids(ctx context.Context, f *inspection) (err error) {
	f.scan.Voids, err = void.All(ctx, f.Log, f.partitions())
	if errors.Is(err, waltz.ErrTrimmed) { // each replay reports that
		return nil
	}
	return err
}

// checkDiscards keeps a new version from applying what an operator has discarded. A discard is not in the log.
func checkDiscards(ctx context.Context, f *inspection) error {
	running := f.patient && !f.planning // the applier already reads the map
	if running || f.serving == nil || f.serving == f.own || f.own.Applied() && !f.own.Record.Building {
		return nil
	}
	if readable, err := f.serving.Catalog().Readable(ctx, viewstate.LettersTable); err != nil || !readable {
		return err
	}

	all := f.Decoding.Discards
	err := f.serving.State().EachDiscard(ctx, viewstate.Service(f.Name), func(l viewstate.Letter, d viewstate.Discard) { all[l] = d })
	maps.DeleteFunc(all, func(l viewstate.Letter, _ viewstate.Discard) bool { return !f.Set.Has(l.Partition) })
	if len(all) > 0 {
		text := fmt.Sprintf("the new tables skip %s that an operator has discarded in version %d", plural.Count(len(all), "transaction"), f.serving.Number)
		f.found.Add(findings.Change, findings.Service, f.Name, text)
	}
	return err
}

// recheckDiscards refuses a new version that has applied a transaction before the serving one discarded it.
func recheckDiscards(ctx context.Context, c *openInstance) error {
	if c.Version <= 1 || !c.Metadata.Building() {
		return nil
	}
	return c.repeat(ctx, check{stored: checkLateDiscards})
}

func checkLateDiscards(ctx context.Context, f *inspection) error {
	if f.serving == nil || f.serving == f.own || !f.own.Applied() {
		return nil
	}
	if readable, err := f.serving.Catalog().Readable(ctx, viewstate.LettersTable); err != nil || !readable {
		return err
	}

	view := viewstate.Service(f.Name)
	passed := map[viewstate.Letter]string{}
	err := f.serving.State().EachDiscard(ctx, view, func(l viewstate.Letter, d viewstate.Discard) {
		if f.Set.Has(l.Partition) && l.ID <= f.own.Marks[l.Partition] {
			passed[l] = d.Data
		}
	})

	for l, data := range passed {
		if next, err := f.own.State().NextLetter(ctx, view, l.Partition, l.ID); err != nil {
			return err
		} else if next == l.ID {
			continue
		}

		// After a lost tail, the ID may be that of another transaction. The applier reports a log that can't be read.
		for c, err := range f.Log.Read(ctx, l.Partition, l.ID, l.ID) {
			if err == nil && string(c.Data) == data {
				const text = "the new tables have applied transaction %d of partition %d, which version %d has discarded since: raise Options.Version again"
				f.found.Refuse(findings.Service, f.Name, fmt.Errorf(text, l.ID, l.Partition, f.serving.Number))
			}
		}
	}
	return err
}
