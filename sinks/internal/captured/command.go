package captured

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks/internal/binding"
)

// This file has what commands do beside a running sink, through the target.

// Errors that depend on what the sink is doing.
var (
	// ErrNotShown means that readers see nothing of the sink yet.
	ErrNotShown = errors.New("the first copy is not complete: waltz sink run makes it, and waltz sink status shows how far it is")
	// ErrNotRunning means that no process runs the sink.
	ErrNotRunning = errors.New("the sink is not running")
	// ErrRunning means that a process runs the sink.
	ErrRunning = errors.New("the sink is running")
	// ErrOtherViews means that the file was edited after the start of the running sink.
	ErrOtherViews = errors.New("the running sink has other views than the file: stop waltz sink run, and start it again with this file")

	errPaused = errors.New("the sink is paused: waltz sink resume lets it continue")
)

// look is like readIfAny, for a command that must know whether the sink runs. In SQLite, a sink can't report while
// it is in a long transaction. Then the lock of the database shows that it is alive.
func (s *Store) look(ctx context.Context) (*state, error) {
	st, err := s.readIfAny(ctx)
	if err == nil && !st.running && st.reportedAt != 0 && s.dialect == sqldialect.SQLite {
		st.busy = s.locked(ctx)
		st.running = st.busy
	}
	return st, err
}

// locked reports whether another connection is writing to an SQLite database.
func (s *Store) locked(ctx context.Context) bool {
	conn, err := s.registry.DB.Conn(ctx)
	if err != nil {
		return false
	}
	// The connection must not return to the pool, because it no longer waits for locks.
	defer func() { _ = conn.Raw(func(any) error { return driver.ErrBadConn }) }()
	_, err = conn.ExecContext(ctx, "PRAGMA busy_timeout = 0; BEGIN IMMEDIATE; ROLLBACK")
	return s.isLocked(err)
}

// isLocked reports whether a statement has failed because another transaction has a lock.
func (s *Store) isLocked(err error) bool {
	fault, _ := sqldb.Fault(s.dialect, err)
	return fault.Locked
}

// loadShown reads the version that readers see, or returns [ErrNotShown].
func (s *Store) loadShown(ctx context.Context) (*version, error) {
	st, err := s.readIfAny(ctx)
	if err != nil {
		return nil, err
	}
	if st.shown() == nil || st.shown().Behind {
		return nil, ErrNotShown
	}
	return s.load(ctx, st.shown())
}

// Shown returns the version that readers see, and the catalog and the invalid views with which a file gives its mirrors.
func (s *Store) Shown(ctx context.Context, bind Binder) (_ *capture.Catalog, version int, _ []binding.Invalid, _ error) {
	v, err := s.loadShown(ctx)
	if err != nil {
		return nil, 0, nil, err
	}
	if b, err := bind(&v.catalog.Catalog, v.Version, v.Invalid...); err == nil && v.fits(b) {
		return &v.catalog.Catalog, v.Version, v.Invalid, nil
	}
	return nil, 0, nil, fmt.Errorf("readers see version %d, which was made for other views than those of the file: "+
		"start waltz sink run with this file, and let it finish a new version", v.Version)
}

// NextVersion returns the number that a new version would get. It changes nothing.
func (s *Store) NextVersion(ctx context.Context) (int, error) {
	st, err := s.readIfAny(ctx)
	if err != nil {
		return 0, err
	}
	if len(st.positions) > 0 {
		return st.nextVersion(), nil
	}
	all, err := s.registry.Versions(ctx)
	for _, v := range all {
		if v.Sink == s.sink {
			return 0, s.errNotCaptured()
		}
	}
	return 1, err
}

func (s *Store) errNotCaptured() error {
	return fmt.Errorf("the target has a sink %s that does not capture a database: choose another name, or remove that sink with waltz sink drop --all", s.sink)
}

// Pause makes all instances stop applying, or lets them continue.
func (s *Store) Pause(ctx context.Context, paused bool) error {
	st, err := s.readIfAny(ctx)
	if err != nil {
		return err
	}
	if len(st.installed) == 0 {
		return fmt.Errorf("the database has no tables of sink %s yet: waltz sink run creates them", s.sink)
	}
	for _, v := range st.installed {
		if err := s.registry.Pause(ctx, s.sink, v.Version, paused); err != nil {
			return err
		}
	}
	return nil
}

// AwaitStopped returns [ErrRunning] if a process runs the sink. After a process was killed, it takes some
// seconds to know.
func (s *Store) AwaitStopped(ctx context.Context) error {
	for first := int64(0); ; {
		st, err := s.look(ctx)
		switch {
		case errors.Is(err, errStored):
			return nil // this release does not run with such a state
		case err != nil, !st.running:
			return err
		case st.busy:
			return ErrRunning
		case first == 0:
			first = st.reportedAt
		case st.reportedAt != first:
			return ErrRunning
		}
		if retry.Sleep(ctx, pollEvery/5) != nil {
			return context.Cause(ctx)
		}
	}
}
