package captured

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/waltz"
)

// request is one that this instance has appended.
type request struct {
	id       waltz.ID
	rebuilds int64
	all      bool // it names all tables
}

// waitError means that the sink waits for the capturer or the source, and that nothing is wrong.
type waitError struct{ what string }

// WaitFor returns an error with which [Bound.Check] makes the sink wait, and try again.
func WaitFor(what string) error { return waitError{what} }

func (e waitError) Error() string { return e.what }

// capturerError is the problem in a manifest. The capturer may run in another process.
type capturerError string

func (e capturerError) Error() string { return string(e) }

// replace adds a version after those in a state.
func (r *Runner) replace(ctx context.Context, st *state, reason string) error {
	if len(st.positions) == 0 && len(st.installed) > 0 {
		return r.store.unlessChanged(ctx, st, r.mistake(r.store.errNotCaptured()))
	}
	head, err := r.reader.Head(ctx)
	if err != nil {
		return fmt.Errorf("read capture %s from the log: %w", r.Capture, err)
	}
	if head.Bounds.Sealed { // the versions may now follow the new log
		return mistakeError{waltz.ErrSealed}
	}
	if head.Manifest == nil {
		return waitError{fmt.Sprintf("the log has nothing of capture %s yet", r.Capture)}
	}
	invalid, err := r.invalidViews(ctx, head.Manifest)
	if _, remain := errors.AsType[mistake.Error](err); err != nil && !remain { // those are found again below
		return r.mistake(err)
	}
	if head.Manifest, err = r.store.carryNewest(ctx, st, head.Manifest); err != nil {
		return err
	}
	number := st.nextVersion()
	b, err := r.Bind(&head.Manifest.Catalog, number, invalid...)
	if err != nil {
		return r.unbound(head.Manifest, err)
	}
	p, err := r.plan(ctx, st, b, &head)
	if err != nil {
		return err
	}
	if err := b.Check(ctx, r.store.registry); err != nil {
		return r.store.unlessChanged(ctx, st, r.mistake(err))
	}
	if slices.ContainsFunc(st.positions, func(p position) bool { return !p.Ended }) {
		// Only now is it certain that there will be a new version. It is planned again when the others have ended.
		return r.store.endBelow(ctx, number)
	}
	v := p.version
	v.Reason = reason
	v.Views = b.Views
	v.Invalid = b.Invalid
	v.Rebuilds = st.rebuilds
	r.needed.Store(min(r.needed.Load(), int64(max(v.Record, 0))))
	if err := r.store.add(ctx, v, st.positions); err != nil {
		return err
	}
	r.own = v.ID
	r.checked = v.ID
	r.asked = nil
	r.Logger.Info("a new version begins", "version", number, "reason", reason, "tables", len(v.Mirrors), "copied", len(v.Pending))
	return nil
}

func (s *state) nextVersion() int {
	highest := 0
	if p := s.newest(); p != nil {
		highest = p.Version
	}
	for _, v := range s.installed {
		highest = max(highest, v.Version)
	}
	return highest + 1
}

// unbound explains why the file does not fit a manifest.
func (r *Runner) unbound(m *capture.Manifest, err error) error {
	err = fmt.Errorf("the views don't fit the tables of the source: correct the source, or correct the views and start the sink again\n%w", err)
	switch {
	case m.Problem != "" && !strings.Contains(err.Error(), m.Problem):
		return fmt.Errorf("%w\nthe capturer says: %s", err, m.Problem)
	case m.Problem == "" && r.Shared:
		return r.mistake(fmt.Errorf("%w\nif the file is new or edited, start waltz log capture again with it", err))
	case m.Problem == "" && r.CapturerStandsBy():
		return waitError{"another instance captures the source without a table or column that this file needs: stop that instance"}
	}
	return err
}

// plan plans a version. If the log lacks copies, it asks for them, and returns a [waitError].
func (r *Runner) plan(ctx context.Context, st *state, b *Bound, head *capture.Head) (plan, error) {
	answered := r.asked != nil && head.Manifest.Answered >= r.asked.id
	if r.asked != nil && !answered {
		return plan{}, waitError{"the capturer has not begun the copy yet"}
	}
	reason, err := r.whyCopyAll(ctx, st, head)
	if err != nil {
		return plan{}, err
	}
	if reason != "" && (!answered || !r.asked.all || r.asked.rebuilds < st.rebuilds) {
		all := xslices.Map(b.Mirrors, func(m Source) capture.TableName { return m.Table.TableName })
		return plan{}, r.ask(ctx, request{rebuilds: st.rebuilds, all: true}, reason, all)
	}
	parent, err := r.parent(ctx, st, head)
	if err != nil {
		return plan{}, err
	}
	p := planVersion(b, head, parent)
	if parent != nil && r.over[parent.ID] != reasonRefusedRows {
		p.version.keep(parent)
	}
	switch {
	case p.uncaptured != "" && head.Manifest.Problem != "":
		return p, fmt.Errorf("capture %s lacks %s: %w", r.Capture, p.uncaptured, capturerError(head.Manifest.Problem))
	case p.uncaptured != "" && r.Shared:
		return p, fmt.Errorf("capture %s lacks %s: start waltz log capture again with this sink's file among its files", r.Capture, p.uncaptured)
	case p.uncaptured != "":
		return p, waitError{"the capturer has not begun with " + p.uncaptured}
	case len(p.trimmed) > 0:
		return p, r.ask(ctx, request{rebuilds: st.rebuilds}, "the log no longer has the last copy", p.trimmed)
	}
	return p, nil
}

// whyCopyAll says why the copies that the log has are not good enough, or returns "".
func (r *Runner) whyCopyAll(ctx context.Context, st *state, head *capture.Head) (string, error) {
	var answered int64
	if p := st.newest(); p != nil {
		answered = p.Rebuilds
	}
	if answered < st.rebuilds {
		return reasonRebuild, nil
	}
	shown := st.shown()
	if shown == nil || shown.LSN <= head.LSN {
		return "", nil
	}
	v, err := r.store.load(ctx, shown)
	if err != nil || v.catalog.Position.System != head.Manifest.Position.System {
		return "", err
	}
	return "the log is behind what readers see", nil // as after a restore
}

const reasonRebuild = "a rebuild was asked for"

func (r *Runner) ask(ctx context.Context, asked request, reason string, tables []capture.TableName) (err error) {
	asked.id, err = r.append(ctx, capture.Request{Sink: r.store.sink, Reason: reason, Tables: tables})
	if err != nil {
		return err
	}
	r.asked = &asked
	return waitError{"the capturer was asked for a copy, because " + reason}
}

func (r *Runner) append(ctx context.Context, request capture.Request) (waltz.ID, error) {
	data, err := json.Marshal(request)
	if err != nil {
		return waltz.None, err
	}
	id, err := r.Log.Append(ctx, capture.Partition, waltz.Transaction{Header: r.Capture.Header(capture.KindRequest), Data: data})
	if err != nil {
		return id, fmt.Errorf("append a request for the capturer: %w", err)
	}
	return id, nil
}

// parent returns the version from which a new one can take mirrors, or nil.
func (r *Runner) parent(ctx context.Context, st *state, head *capture.Head) (*version, error) {
	for _, p := range slices.Backward(st.positions) {
		if !p.Seeded {
			continue
		}
		if !p.Installed || p.Shown && p.Standing || p.Rebuilds < st.rebuilds || p.Record+1 < head.Bounds.First {
			break
		}
		rows, err := r.store.registry.Rows(ctx, r.store.sink, p.Version) // the version has one partition
		if err != nil {
			return nil, err
		}
		if len(rows) == 0 || rows[0].HighWaterMark < p.Record {
			break
		}
		_, err = applier.Fits(ctx, r.Log, rows[0])
		if whyUnfit(err) != "" {
			break
		}
		if err != nil {
			return nil, err
		}
		v, err := r.store.load(ctx, &p)
		if err != nil {
			return nil, err
		}
		if settled, err := r.reader.Settled(ctx, v.appliedAt(&p)); err != nil || settled+1 < head.Bounds.First {
			return nil, err
		}
		hasList, err := r.store.hasList(ctx)
		if hasList {
			v.listed, err = r.store.list(v.Version, v.Mirrors...).Columns(ctx, r.store.pool())
		}
		return v, err
	}
	return nil, nil
}

// whyUnfit returns a reason if an error means that a version can't continue with the log.
func whyUnfit(err error) string {
	switch verdict := viewfit.Of(err); {
	case verdict == viewfit.Trimmed:
		return "the log has discarded changes that the sink lacks"
	case verdict == viewfit.OtherLog, errors.Is(err, applier.ErrOtherSet):
		return reasonOtherLog
	case verdict == viewfit.Ahead:
		return "the log has lost changes that the sink has"
	case verdict.Unfit():
		return "the tables don't match their high-water mark"
	}
	return ""
}

const reasonOtherLog = "the log is another one"
