package captured

import (
	"context"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/sinks/internal/binding"
)

// verdict is a result of [Host.Invalid].
type verdict struct {
	manifest *capture.Manifest
	until    time.Time // the cause may be in the target, so a verdict expires
	invalid  []binding.Invalid
	err      error
}

// invalidViews returns the views that have worked, and don't fit a manifest.
func (r *Runner) invalidViews(ctx context.Context, m *capture.Manifest) ([]binding.Invalid, error) {
	v := &r.verdict
	if r.Invalid != nil && (time.Now().After(v.until) || v.manifest.Problem != m.Problem || !sameCatalog(v.manifest, m)) {
		v.invalid, v.err = r.Invalid(ctx, r.store.registry, m)
		v.manifest = m
		v.until = time.Now().Add(stuckWait)
		if v.err != nil {
			v.until = time.Now().Add(waitMax)
		}
	}
	return v.invalid, v.err
}

// recovers reports whether an invalid view of the version fits the source again. While it can't tell, the other
// views continue.
func (f *follower) recovers(ctx context.Context) bool {
	if len(f.bound.Invalid) == 0 {
		return false
	}
	head, err := f.reader.Head(ctx)
	if err != nil || head.Manifest == nil {
		return false
	}
	f.contained.Store(head.Manifest.Problem)
	now, err := f.invalidViews(ctx, head.Manifest)
	return err == nil && slices.ContainsFunc(f.bound.Invalid, func(was binding.Invalid) bool {
		return !slices.ContainsFunc(now, func(v binding.Invalid) bool { return v.Digest == was.Digest })
	})
}

// warn logs what the user should correct in the file.
func (f *follower) warn() {
	for _, v := range f.bound.Invalid {
		f.Logger.Error("a SELECT no longer fits the source, so its readers get an error: correct the source, or correct the file and start the sink again",
			"view", v.View, "reason", v.Reason)
	}
	for _, text := range f.bound.Differences {
		f.Logger.Warn("a view may differ from its SELECT on the source", "reason", text)
	}
	for _, text := range f.bound.Renamed {
		f.Logger.Warn("the file uses an old name: the view continues, but correct the file, because the view would switch to whatever gets that name next", "name", text)
	}
}

// Accepted returns the digests of the views that have worked, and what their names were last bound to.
func (s *Store) Accepted(ctx context.Context) (views []string, _ capture.Names, _ error) {
	st, err := s.readIfAny(ctx)
	if err != nil || st.newest() == nil {
		return nil, nil, err
	}
	v, err := s.load(ctx, st.newest())
	if err != nil {
		return nil, nil, err
	}
	return v.Views, v.catalog.Names, nil
}

// accept stores the digests of the views with which a version runs.
func (s *Store) accept(ctx context.Context, p *position, views []string) error {
	v, err := s.load(ctx, p)
	if err != nil || slices.Equal(v.Views, views) {
		return err
	}
	v.Views = views
	_, err = s.exec(ctx, s.pool(), "UPDATE "+s.versions+" SET definition = ? WHERE version = ? AND "+string(s.reached(p)), encode(v.definition), v.Version)
	return err
}
