package fixednames

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Publisher keeps the fixed names for one instance of a service. It connects only while it works.
// Without Prefix and Beside, the version's tables have the names, and it does nothing.
type Publisher struct {
	Service string
	Version int
	Prefix  string
	Beside  bool // the version's tables are not in the first database
	OwnSQL  bool // as in [Source]
	Dialect sqldialect.Dialect
	// OpenVersions opens the versions that exist, by their numbers.
	OpenVersions func(context.Context) (map[int]*sql.DB, error)
	// OpenFirst opens the database that the service's options name, and OpenOwn that of the version.
	OpenFirst, OpenOwn func() (*sql.DB, error)
	Logger             *slog.Logger

	mu   sync.Mutex
	stop func() // ends the retries, and waits for that; nil if there are none
}

// The pauses between attempts. Each attempt may keep readers waiting for [sqlviews.LockWait].
const (
	pauseMin = time.Second
	pauseMax = time.Minute
)

// checkEvery is how often an instance checks that its version has the names.
const checkEvery = 10 * time.Second

// attemptMax limits one attempt, which may wait for the lock of the migrations. That of a process that
// has died is free after ten seconds.
const attemptMax = 15 * time.Second

// Publish gives the names to the version, as [Names.Show] does. If that fails, it logs why and returns.
// In the background, it tries again and then checks the names regularly, until ctx ends,
// or until Publish or Close is called. So ctx
// must end when the version is no longer active.
func (p *Publisher) Publish(ctx context.Context, fenced bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopLocked()
	if p.Prefix == "" && !p.Beside {
		return
	}
	first := Source{Fenced: fenced}
	err := p.attempt(ctx, first)
	p.stop = parallel.Start(ctx, func(ctx context.Context) {
		err = p.repeat(ctx, first, err)
		for err == nil && retry.Sleep(ctx, checkEvery) == nil {
			if from, lost := p.lost(ctx); lost {
				err = p.repeat(ctx, from, p.attempt(ctx, from))
			}
		}
	})
}

// repeat makes further attempts if the first one has ended with an error. It returns an error if it gives up.
func (p *Publisher) repeat(ctx context.Context, from Source, err error) error {
	job := retry.Job{Name: heartbeat.JobNames, Pauses: retry.Backoff{Min: pauseMin, Max: pauseMax}}
	defer job.Reset()
	for err != nil && !errors.Is(err, errNoNames) && job.Wait(ctx, err) == nil {
		err = p.attempt(ctx, from)
	}
	return err
}

// lost reports whether the version is known not to have the names, as after a failover that has lost commits or
// an interrupted switch, and how it may take them. A higher version keeps them while it runs.
func (p *Publisher) lost(ctx context.Context) (from Source, lost bool) {
	ctx, cancel := context.WithTimeout(ctx, attemptMax)
	defer cancel()
	from.Begin = true
	_ = p.with(func(n Names, _ Source) error { // the applier reports trouble with the database
		own, _, err := n.rows(ctx)
		unfinished := slices.ContainsFunc(own, func(r viewstate.Name) bool { return r.Pending != 0 })
		lost = err == nil && (unfinished || !shows(own, p.Version))
		if lost && len(own) > 0 {
			from.Fenced = p.isIdle(ctx, n, max(own[0].Shown, own[0].Pending))
		}
		return err
	})
	return from, lost
}

// isIdle reports whether another version is known to have no instance.
func (p *Publisher) isIdle(ctx context.Context, n Names, version int) (idle bool) {
	pools, _ := p.OpenVersions(ctx) // the next check tries again
	for number, db := range pools {
		if number == version {
			idle, _, _ = n.idle(ctx, db, version)
		}
		db.Close()
	}
	return idle
}

// Close ends the attempts in the background. It may be called twice.
func (p *Publisher) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopLocked()
}

func (p *Publisher) stopLocked() {
	if p.stop != nil {
		p.stop()
		p.stop = nil
	}
}

// attempt logs a failure, and returns it if a further attempt is needed.
func (p *Publisher) attempt(ctx context.Context, how Source) error {
	err := p.with(func(n Names, from Source) error {
		ctx, cancel := context.WithTimeout(ctx, attemptMax)
		defer cancel()
		from.Fenced, from.Begin = how.Fenced, how.Begin
		show := n.Show
		if p.Prefix == "" {
			show = n.showPlain
		}
		changed, err := show(ctx, from)
		if changed {
			p.Logger.Info("the fixed names for SQL readers show this version", "prefix", p.Prefix, "version", p.Version)
		}
		return err
	})
	switch {
	case err == nil || ctx.Err() != nil:
		return nil //nolint:nilerr // the end of ctx is no failure
	case errors.Is(err, errNoNames):
		p.Logger.Info("the first database gets no views of this version's tables", "error", err)
	case errors.Is(err, ErrNotRenewed):
		p.Logger.Warn("the fixed names for SQL readers belong to another database user, and fail if that user is dropped", "prefix", p.Prefix, "error", err)
		return nil
	case errors.Is(err, sqlviews.ErrInUse):
		p.Logger.Warn("the fixed names for SQL readers wait for a reader's transaction to end", "prefix", p.Prefix, "version", p.Version)
	default:
		p.Logger.Error("the fixed names for SQL readers can't show this version; the service keeps trying", "prefix", p.Prefix, "version", p.Version, "error", err)
	}
	return err
}

// detachesMax limits how often [Publisher.Around] frees the tables. Another instance that starts may
// attach the views again.
const detachesMax = 3

// Around calls deploy, which may change the version's tables and can be repeated. If the version has the
// names, their views don't keep it from that, and have the new columns afterwards.
func (p *Publisher) Around(ctx context.Context, deploy func() error) error {
	err := deploy()
	if p.Prefix == "" && !p.Beside || err != nil && !inTheWay(p.Dialect, err) {
		return err
	}
	refreshed := p.with(func(n Names, from Source) error {
		if p.Prefix == "" {
			if own, _, err := n.rows(ctx); err != nil || !n.arePlain(own) {
				return err
			}
		}
		for tries := 0; inTheWay(p.Dialect, err) && tries < detachesMax; tries++ {
			detached, failed := n.detach(ctx, from)
			if failed != nil || !detached {
				err = errors.Join(err, failed)
				break
			}
			err = deploy()
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), attemptMax) // detached views fail until then
		defer cancel()
		from.Keep = true
		_, failed := n.Show(ctx, from)
		return failed
	})
	if refreshed != nil {
		p.Logger.Warn("the fixed names for SQL readers may lack changes of the tables until this instance is active", "prefix", p.Prefix, "error", refreshed)
	}
	return err
}

func (p *Publisher) with(use func(Names, Source) error) error {
	first, err := p.OpenFirst()
	if err != nil {
		return err
	}
	defer first.Close()
	own, err := p.OpenOwn()
	if err != nil {
		return err
	}
	defer own.Close()
	names := Names{DB: first, Dialect: p.Dialect, Service: p.Service}
	return use(names, Source{DB: own, Version: p.Version, Prefix: p.Prefix, OwnSQL: p.OwnSQL})
}

var prefixes = regexp.MustCompile(`^([a-z][a-z0-9_]{0,29})?$`)

// ValidPrefix reports whether every database takes the names that begin with a prefix.
func ValidPrefix(prefix string) bool {
	return prefixes.MatchString(prefix) && !strings.HasPrefix(prefix, "waltz_") && !strings.HasPrefix(prefix, "sqlite_")
}
