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
const retryMax = 30 * time.Second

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
	u := &upkeep{run: r, store: presentStore{r.store}, begun: make(chan struct{})}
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
	g.Go(func() error { return u.repeat(ctx, "packing", u.Interval, u.packer.step) })
	g.Go(func() error { return u.repeat(ctx, "checking", u.Interval, u.checker.step) })
	g.Go(func() error { return u.repeat(ctx, "copying the earlier backup", u.Interval, u.packer.fill) })
	if u.PruneAfter > 0 {
		every := max(u.Interval, min(u.PruneAfter/4, time.Minute))
		g.Go(func() error { return u.repeat(ctx, "pruning", every, u.prune) })
	}
	return g.Wait()
}

// repeat calls a job again and again, and less often while it fails.
func (u *upkeep) repeat(ctx context.Context, job string, every time.Duration, step func(context.Context) error) error {
	afterFailure := retry.Backoff{Min: 2 * every, Max: max(every, retryMax)}
	for {
		pause := every
		err := step(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case final(err) && asDamage(err) == nil:
			return err
		case err == nil:
			afterFailure.Reset()
		default:
			pause = afterFailure.Next()
		}
		if news := u.Monitor.jobEnded(job, err); news && err != nil {
			u.Logger.Warn("a job of the backup has failed, trying again", "job", job, "error", err)
		} else if news {
			u.Logger.Info("a job of the backup works again", "job", job)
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
	steps := []func(context.Context) error{u.packer.step, u.checker.step, u.packer.fill, u.packer.step, u.checker.step}
	if u.PruneAfter > 0 {
		steps = append(steps, u.prune)
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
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
