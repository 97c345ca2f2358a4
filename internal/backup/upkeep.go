package backup

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/retry"
)

// retryMax is the longest pause of a job after a failure.
const retryMax = 15 * time.Second

// upkeep does the jobs of a backup with packs: it packs, fills, checks and prunes. Each job has a
// goroutine of its own, and none delays the copier. They only learn from it where the chain ends.
type upkeep struct {
	*run
	store   Store // writes only while the backup is present
	archive *archive.Archive
	packer  *packer
	checker *checker

	end   atomic.Pointer[position]   // of the stored chain; nil until it has packs
	base  atomic.Pointer[checkpoint] // the latest that is known, or nil
	begun chan struct{}              // closed when end is set
	begin sync.Once
}

func newUpkeep(r *run) *upkeep {
	u := &upkeep{run: r, store: presentStore{archive.Tolerant(r.store)}, begun: make(chan struct{})}
	u.archive = archive.New(u.store, r.manifest.ClusterKey)
	u.packer = newPacker(u)
	u.checker = &checker{upkeep: u}
	return u
}

// reach notes that the chain is stored up to a position, whose format the head has.
func (u *upkeep) reach(p *position) {
	if p.Packs {
		u.end.Store(p)
		u.begin.Do(func() { close(u.begun) })
	}
}

// follow does the jobs until ctx ends, or one of them has an error that waiting does not cure.
func (u *upkeep) follow(ctx context.Context) error {
	select {
	case <-u.begun:
	case <-ctx.Done():
		return ctx.Err()
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return u.repeat(ctx, "write packs", u.Interval, u.packer.step) })
	g.Go(func() error { return u.repeat(ctx, "check the backup", u.tick(), u.checker.step) })
	g.Go(func() error { return u.repeat(ctx, "look for deleted objects", u.Interval, u.checker.sweep) })
	g.Go(func() error { return u.repeat(ctx, "copy the earlier backup", u.Interval, u.packer.fill) })
	if u.PruneAfter > 0 {
		every := max(u.Interval, min(u.PruneAfter/4, time.Minute))
		g.Go(func() error { return u.repeat(ctx, "prune the backup", every, u.prune) })
	}
	return g.Wait()
}

// repeat calls a job again and again, and less often while it fails.
func (u *upkeep) repeat(ctx context.Context, name string, every time.Duration, step func(context.Context) error) error {
	job := retry.Job{Name: name, Logger: u.Logger, Pauses: retry.Backoff{Min: 2 * every, Max: max(every, retryMax)}}
	defer job.Reset()
	for {
		pause := every
		err := step(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case final(err) && asDamage(err) == nil:
			return err
		case err == nil:
			job.Reset()
		default:
			pause = job.Failed(ctx, err)
		}
		if u.Monitor.jobEnded(name, err) {
			u.Logger.Info("a job of the backup works again", "job", name)
		}
		if retry.Sleep(ctx, pause) != nil {
			return ctx.Err()
		}
	}
}

// stopsAll reports whether the error for one range would also hit all others.
func stopsAll(err error) bool {
	return errors.Is(err, archive.ErrUnreachable) || final(err) && asDamage(err) == nil
}

// once does all that is due, after a single copy.
func (u *upkeep) once(ctx context.Context) error {
	if u.end.Load() == nil {
		return nil
	}
	// The packer cures what the checker has found, and the checker then forgets it.
	steps := []func(context.Context) error{u.packer.step, u.checker.sweep, u.checker.step, u.packer.fill, u.packer.step, u.checker.step}
	if u.PruneAfter > 0 {
		steps = append(steps, u.prune)
	}
	for _, step := range steps {
		err := step(ctx)
		if asDamage(err) != nil && u.checker.step(ctx) == nil { // pruning has handed it to the checker
			err = step(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (u *upkeep) prune(ctx context.Context) error {
	result, err := Prune(ctx, u.store, PruneOptions{Keep: u.PruneAfter, now: u.now})
	u.Monitor.update(func(s *Status) { s.Pruned += result.Deleted })
	if d := asDamage(err); d != nil && d.Range != nil {
		u.checker.note(d)
	}
	return err
}

// chainEnd returns what is known of the backup's end.
func (u *upkeep) chainEnd() *chainEnd {
	base := u.base.Load()
	return &chainEnd{*u.end.Load(), base}
}

// presentStore writes only while its backup is there. Otherwise a folder that is not mounted would
// get packs, and the log would be trimmed on their word.
type presentStore struct{ Store }

func (s presentStore) check(ctx context.Context) error {
	if err := s.GetRange(ctx, objectName(0), 0, make([]byte, 1)); err != nil {
		return fmt.Errorf("look for %s: %w", objectName(0), err)
	}
	return nil
}

func (s presentStore) Create(ctx context.Context, name string, data []byte) error {
	if err := s.check(ctx); err != nil {
		return err
	}
	return s.Store.Create(ctx, name, data)
}

func (s presentStore) Replace(ctx context.Context, name string, data []byte) error {
	if err := s.check(ctx); err != nil {
		return err
	}
	return s.Store.Replace(ctx, name, data)
}
