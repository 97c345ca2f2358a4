package captured

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
	"github.com/waltz-log/waltz/waltz"
)

// follower applies the log to one version, and publishes it.
type follower struct {
	*Runner
	version *version
	bound   *Bound
	applier tables.Applier
	gate    *gate
	writer  *writer

	cancel  atomic.Pointer[context.CancelFunc] // ends the applier's present run
	batches chan struct{}                      // gets a token after each batch
	rebind  atomic.Int64                       // the ID of a manifest that changes row security, or 0

	obstacle string    // why the version stands for good, or ""
	retryAt  time.Time // of the next promotion
	sweepAt  time.Time
	blocked  error // why the last promotion has failed

	promotion, sweep retry.Job
}

// follow follows a version until it can't continue, or until something has changed.
func (r *Runner) follow(ctx context.Context, v *version, b *Bound) error {
	b.Layout.Keep(v.kept())
	f := &follower{Runner: r, version: v, bound: b, batches: make(chan struct{}, 1)}
	f.promotion.Name = "publish its new version"
	f.sweep.Name = "drop an old version"
	defer f.promotion.Reset()
	defer f.sweep.Reset()
	err := f.open(ctx)
	if err == nil {
		r.own = v.ID
		f.warn()
		r.Monitor.setApplier(f.applier)
		err = errors.Join(f.follow(ctx), f.applier.Close())
		if err != nil && f.lost(ctx) {
			r.Logger.Warn("the target has lost a version, as after a failover: the sink makes it again", "version", v.Version)
			return errChanged
		}
	}
	if reason := whyUnfit(err); reason != "" {
		r.end(v, reason)
		return nil
	}
	if failed, is := errors.AsType[*applier.TransactionError](err); is {
		return f.stick(ctx, failed)
	}
	return err
}

// lost reports whether the target has gone back to before the version was seeded.
func (f *follower) lost(ctx context.Context) bool {
	st, err := f.read(ctx)
	if err != nil {
		return false
	}
	p := st.newest()
	return p == nil || p.Version < f.version.Version || p.ID == f.version.ID && !p.Seeded
}

// open creates and seeds the tables, and opens the applier.
func (f *follower) open(ctx context.Context) error {
	v, l := f.version, f.bound.Layout
	mirrors, err := decodersOf(v, f.bound)
	if err != nil {
		return err
	}
	if !v.Shown && !v.exactAt(&v.position) {
		f.tell(Copying, "")
	}
	if !v.Seeded && v.Parent != 0 { // the views are tried on the kept mirrors
		if err := f.store.addLabels(ctx, v.changedColumns(v.catalog, isEnum)); err != nil {
			return err
		}
	}
	if !v.Seeded {
		err := viewhost.New(f.store.registry, l).Installer(f.store.reached(&v.position)).Install(ctx, func(context.Context) ([]int64, error) { return []int64{int64(v.start())}, nil })
		if err != nil {
			return err
		}
	}
	entries, err := f.store.prepareList(ctx, v, l.Sink.Guarded != nil)
	if err != nil {
		return err
	}
	f.gate = &gate{Log: f.Log, parser: parserOf(f.Capture), obstacle: f.obstacles()}
	f.gate.endsBatch = func(m *capture.Manifest) bool { return len(v.relabeled(m)) > 0 }
	f.gate.applied = func(ctx context.Context, id waltz.ID) error { return f.applier.WaitFor(ctx, capture.Partition, id) }
	f.writer = &writer{store: f.store, reader: f.reader, version: v, mirrors: mirrors, refused: func() { (*f.cancel.Load())() }}
	f.writer.functions = f.bound.Functions
	f.writer.progress = func(text string) { f.Monitor.showApplying(f.Logger, text) }
	f.applier, err = f.openApplier(ctx, f.writer)
	if err != nil || v.Seeded {
		return err
	}
	if err := f.store.seed(ctx, v, f.bound, entries...); err != nil {
		return errors.Join(err, f.applier.Close())
	}
	return nil
}

// obstacles returns a function that says why the version can't continue with a manifest, or returns "".
func (f *follower) obstacles() func(*capture.Manifest) string {
	v := f.version
	good := v.catalog
	return func(m *capture.Manifest) string {
		if m.ID <= v.Manifest {
			return ""
		}
		for i := range v.Mirrors {
			if v.Mirrors[i].continues(m) {
				continue
			}
			name := f.bound.Mirrors[i].Table.TableName
			switch t := m.Find(name); {
			case t == nil || t.ID == v.Mirrors[i].Table:
			case t.Copy.Reason != "":
				return fmt.Sprintf("table %q is copied again: %s", name, t.Copy.Reason)
			case t.Rekeyed != capture.Rekeyed{}:
				return fmt.Sprintf("table %q has another key", name)
			}
			return fmt.Sprintf("table %q is no longer captured as before", name)
		}
		m = f.store.carry(v.catalog, m)
		if sameCatalog(good, m) {
			return ""
		}
		if changed := v.changedColumns(m, comparesOtherwise); len(changed) > 0 { // the SELECTs must be checked again
			return fmt.Sprintf("column %q has another collation or type", changed[0].Name)
		}
		b, err := f.Bind(&m.Catalog, v.Version, v.Invalid...)
		if err == nil {
			b.Layout.Keep(v.kept())
		}
		if err != nil || !v.fits(b) || !sameMeaning(f.bound, b) {
			return "the source's schema has changed"
		}
		if !slices.Equal(b.Layout.Sink.Private, f.bound.Layout.Sink.Private) {
			f.rebind.CompareAndSwap(0, int64(m.ID))
		}
		good = m
		return ""
	}
}

// follow runs the applier again and again. Between two runs, it promotes the version.
func (f *follower) follow(ctx context.Context) error {
	stopAudit := parallel.Start(ctx, f.audit)
	defer stopAudit()
	for ctx.Err() == nil {
		st, err := f.read(ctx)
		if err != nil {
			return err
		}
		if !f.current(st) {
			return nil
		}
		p := st.newest()
		if f.promotable(p) {
			if err := f.promote(ctx, p); err != nil {
				return err
			}
			continue
		}
		if f.obstacle == "" {
			f.obstacle, err = f.checkMark(ctx, p)
		}
		if f.obstacle != "" {
			f.end(f.version, f.obstacle)
			return nil
		}
		if err == nil {
			err = f.run(ctx, st)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// current reports whether the version is still the one to apply.
func (f *follower) current(st *state) bool {
	p := st.newest()
	if at := waltz.ID(f.rebind.Load()); at != 0 && p != nil && p.Record >= at {
		return false // the runner binds the file again
	}
	return p != nil && p.ID == f.version.ID && p.Seeded && p.Installed && !p.Ended && p.Rebuilds >= st.rebuilds && !st.paused()
}

// checkMark returns a reason if somebody has set the applier's mark back. Readers would go back in time.
func (f *follower) checkMark(ctx context.Context, p *position) (string, error) {
	rows, err := f.store.registry.Rows(ctx, f.store.sink, p.Version) // the version has one partition
	if err != nil || len(rows) > 0 && rows[0].HighWaterMark >= p.Record {
		return "", err
	}
	return "the high-water mark was set back", nil
}

func (f *follower) promotable(p *position) bool {
	return !p.live() && f.version.exactAt(p) && !time.Now().Before(f.retryAt)
}

// Pauses after a promotion or a sweep has failed, in polls. Meanwhile the version is applied.
const (
	readersPolls = 2
	refusedPolls = 20
)

// promote publishes the version, which is exact at a position.
func (f *follower) promote(ctx context.Context, p *position) error {
	if f.blocked == nil {
		f.tell(Publishing, "")
	}
	var err error
	if f.checked != f.version.ID { // the views may have been edited since it began
		err = f.bound.Check(ctx, f.store.registry)
	}
	if err != nil && f.endIfOutdated(ctx) {
		return errChanged
	}
	if err == nil {
		f.checked = f.version.ID
		host := viewhost.New(f.store.registry, f.bound.Layout)
		guards := []sqlviews.Guard{f.store.reached(p)}
		if p.Standing {
			host.Within = f.withCatchUp
		} else {
			guards = append(guards, f.store.hasPosition(p, stageIs(false))) // a failover may lose the catch-up
		}
		err = host.Promote(ctx, true, guards...)
	}
	f.blocked = nil
	switch {
	case err == nil:
		f.Logger.Info("readers see the new version", "version", f.version.Version)
	case f.Waits(err):
		if _, is := errors.AsType[*registry.InUseError](err); is {
			f.promotion.Failed(ctx, err)
		}
		f.retryAt = time.Now().Add(readersPolls * f.poll)
	case f.Transient(err), ctx.Err() != nil, whyUnfit(err) != "":
		return err
	case p.Behind && f.store.refusesRows(err):
		f.end(f.version, reasonRefusedRows)
		return errChanged
	default:
		// Another instance may have dropped the version, or a failover has taken it back.
		if st, failed := f.read(ctx); failed != nil || !f.current(st) || st.newest().Record < p.Record {
			return cmp.Or(failed, errChanged)
		}
		if f.done != nil {
			return err
		}
		f.blocked = fmt.Errorf("version %d is complete, but can't be published: %w", f.version.Version, err)
		f.retryAt = time.Now().Add(refusedPolls * f.poll)
	}
	return nil
}

// run runs the applier once, until the state asks for something else.
func (f *follower) run(ctx context.Context, st *state) error {
	p := st.newest()
	run, err := f.work(ctx, p)
	if err != nil {
		return err
	}
	f.started = true
	f.writer.standing = p.Standing
	stops := make(chan stop, 1)
	f.gate.run.Store(&gateRun{hold: p.Hold, stops: stops})
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	f.cancel.Store(&cancel)
	ended := make(chan error, 1)
	go func() {
		ended <- run(running)
		cancel()
	}()
	err = f.watch(ctx, running, st, stops)
	cancel()
	return errors.Join(<-ended, err)
}

// work returns what runs beside the watch. If readers see the version, its views are edited and maintained.
func (f *follower) work(ctx context.Context, p *position) (func(context.Context) error, error) {
	if !p.live() {
		return f.applier.Run, nil
	}
	m := f.Maintainer(f.bound.Layout)
	stored, err := f.store.registry.Find(ctx, f.store.sink, p.Version)
	if err != nil {
		return nil, err
	}
	edited := !stored.Publishes(f.bound.Layout)
	if edited {
		err = f.bound.Check(ctx, f.store.registry)
	}
	if err != nil && f.endIfOutdated(ctx) { // the check has met a migration that the version has yet to come to
		return nil, errChanged
	}
	if err == nil {
		err = m.Start(ctx, f.store.registry)
	}
	if err == nil {
		err = f.store.accept(ctx, p, f.bound.Views)
	}
	if err != nil && edited && !f.started && !f.Transient(err) {
		return nil, mistakeError{err}
	}
	return func(ctx context.Context) error { return m.Run(ctx, f.store.registry, f.applier) }, err
}

// watch reads the state regularly while the applier runs. It returns when the run must end.
func (f *follower) watch(ctx, running context.Context, st *state, stops <-chan stop) error {
	began := *st.newest()
	var batches <-chan struct{}
	if !began.Shown {
		batches = f.batches
	}
	if err := f.askPosition(ctx, &began); err != nil {
		return err
	}
	poll := time.NewTicker(f.poll)
	defer poll.Stop()
	for {
		p := st.newest()
		if !f.current(st) || p.live() != began.live() || !p.Hold.same(began.Hold) || f.promotable(p) {
			return nil
		}
		if err := f.observe(ctx, st); err != nil {
			return err
		}
		if reason, err := changedFunction(ctx, f.store.pool(), f.bound.Functions); err == nil && reason != "" { // a batch reports the error
			f.obstacle = reason
			f.verdict = verdict{}
			return nil
		}
		if p.Shown && f.recovers(ctx) {
			f.obstacle = "a broken view fits the source again"
			return nil
		}
		select {
		case <-running.Done():
			return nil
		case s := <-stops:
			f.obstacle = s.obstacle
			if err := f.store.answer(ctx, &began, s.answer); err != nil || s.obstacle != "" {
				return err
			}
		case <-batches:
		case <-poll.C:
		}
		next, err := f.read(ctx)
		if err == nil {
			st = next
		} else if !f.Transient(err) { // the applier reports a target that does not answer
			return err
		}
	}
}

// askPosition makes sure that the log gets to the limit of a hold, even if the source is idle.
func (f *follower) askPosition(ctx context.Context, p *position) error {
	switch {
	case !p.Hold.Active || p.Hold.Limit == 0 || p.Hold.Answer != unanswered:
		return nil
	case p.LSN == p.Hold.Limit:
		return f.store.answer(ctx, p, reached)
	}
	_, err := f.append(ctx, capture.Request{Sink: f.store.sink, Reason: "verify", Position: p.Hold.Limit})
	return err
}

// observe reports the state of a version that is being applied, and drops the versions that it has replaced.
func (f *follower) observe(ctx context.Context, st *state) error {
	p := st.newest()
	f.release(ctx, f.version.appliedAt(p))
	f.target.Reset()
	if p.Shown {
		f.promotion.Reset()
	}
	if len(st.remains()) == 0 {
		f.sweep.Reset()
	}
	switch {
	case f.stuck != waltz.None: // the problem stays until the record is applied
	case f.blocked != nil:
		f.fail(f.blocked)
	case p.Hold.Active:
		f.tell(Held, "")
	case p.live():
		f.tell(Following, "")
	case f.version.exactAt(p):
		f.tell(Publishing, "")
	default:
		f.tell(Copying, "")
	}
	if len(st.remains()) > 0 && !time.Now().Before(f.sweepAt) {
		err := f.store.sweep(ctx, st)
		f.sweepAt = time.Now().Add(readersPolls * f.poll)
		switch {
		case err == nil:
			f.sweepAt = time.Time{}
		case !f.Waits(err) && ctx.Err() == nil:
			f.Logger.Warn("an old version could not be dropped, trying again later", "error", err)
			f.sweep.Failed(ctx, err)
			f.sweepAt = time.Now().Add(stuckWait)
		}
	}
	if f.done != nil && p.live() && f.done(p) {
		return errDone
	}
	return nil
}

// release lets the sink's own log discard what the version no longer needs. After a failure, it keeps more.
func (f *follower) release(ctx context.Context, applied waltz.ID) {
	if f.Shared || int64(applied) == f.needed.Load() {
		return
	}
	if settled, err := f.reader.Settled(ctx, applied); err == nil {
		f.needed.Store(int64(max(settled, 0)))
	}
}

// endIfOutdated ends the version if it can't continue with the log's newest manifest, and reports that.
// It is called after an error. So a new label also counts, because an edited view may name it.
func (f *follower) endIfOutdated(ctx context.Context) bool {
	head, err := f.reader.Head(ctx)
	if err != nil || head.Manifest == nil {
		return false
	}
	reason := f.obstacles()(head.Manifest)
	if reason == "" && len(f.version.changedColumns(head.Manifest, hasNewLabels)) > 0 {
		reason = "an enum has new labels"
	}
	if reason != "" {
		f.end(f.version, reason)
	}
	return reason != ""
}

// stick handles a record that can't be applied. If the capturer has begun a new copy since, that is the way out.
func (f *follower) stick(ctx context.Context, failed *applier.TransactionError) error {
	if f.endIfOutdated(ctx) {
		return nil
	}
	f.stuck = failed.ID
	return fmt.Errorf("transaction %d of the log can't be applied (%s): correct the cause, and if that is in the source's data, run waltz sink rebuild afterwards",
		failed.ID, strings.TrimSpace(failed.Fault.Code+" "+failed.Fault.Text))
}
