package embedded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/quiet"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/waltz"
)

// Sharing says how several processes of one user use one folder. Only one process has the folder open at a
// time. The other processes reach the log through a Unix socket in the folder, and have all roles.
type Sharing uint8

const (
	// Exclusive keeps other processes out: they get a *[LockedError].
	Exclusive Sharing = iota
	// Shared serves the log on the socket. If another process does so already, a scheme connects to that
	// process, and opens the folder when that process ends.
	Shared
	// Guest makes a scheme connect to the process that shares the folder, and to its successors. If there is
	// no such process at first, the scheme opens the folder. If the folder was ever shared, the guest serves the log
	// meanwhile, so that a long command does not keep a service from starting.
	Guest
)

// IsShared reports whether a process serves the log in a folder to this process. See [Sharing].
func IsShared(ctx context.Context, dir string) bool {
	conn, err := dialInFolder(ctx, dir)
	if err != nil {
		return false
	}
	_ = conn.Close() // nothing was written
	return true
}

// shares reports whether the process that has the folder open serves the log on the socket.
func (o Options) shares() bool {
	return o.Sharing == Shared || o.Sharing == Guest && wasShared(o.Dir)
}

// A process that opens or closes a folder has locked the folder, but does not serve it.
const (
	lockedWait  = 10 * time.Second
	lockedPause = 50 * time.Millisecond
)

// openOrConnect returns the transport to the log in a folder.
func openOrConnect(ctx context.Context, o Options) (waltz.Transport, error) {
	began := time.Now()
	for {
		if o.Sharing != Exclusive && IsShared(ctx, o.Dir) {
			return connect(ctx, o)
		}
		w, err := Open(ctx, o)
		if err == nil {
			return w.Transport(), nil
		}
		_, locked := errors.AsType[*LockedError](err)
		if !locked || !o.shares() || time.Since(began) > lockedWait {
			return waltz.Transport{}, err
		}
		if retry.Sleep(ctx, lockedPause) != nil {
			return waltz.Transport{}, err
		}
	}
}

// standby reaches a log that another process has open. With [Shared], it succeeds that process.
type standby struct {
	options Options
	life    context.Context // an attempt to connect may be too short for a recovery
	end     context.CancelFunc

	mu     sync.Mutex
	own    *Waltz    // nil until this process has opened the folder
	warned time.Time // when a failure to open the folder was last logged
}

// warnEvery limits how often a standby logs that it can't open the folder. Its client keeps trying.
const warnEvery = time.Minute

func connect(ctx context.Context, o Options) (waltz.Transport, error) {
	s := &standby{options: o}
	s.options.Mode = OpenExisting
	s.options.Logger = cmp.Or(o.Logger, quiet.Logger(slog.Default()))
	s.life, s.end = context.WithCancel(context.Background())
	t := waltz.Transport{Addresses: []string{"embedded"}, Dial: s.dial}
	if err := checkRunning(ctx, t, o); err != nil {
		return waltz.Transport{}, errors.Join(err, s.close())
	}
	t.Close = s.close
	return t, nil
}

// checkRunning compares options with the log that another process has open, as [Open] would.
func checkRunning(ctx context.Context, t waltz.Transport, o Options) error {
	if o.Mode == CreateNew {
		return &LogExistsError{Dir: o.Dir}
	}
	if o.Partitions == 0 && o.Server.LocksMax == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(o.ReadyMax, readyDefault))
	defer cancel()
	scheme := waltz.Scheme{Name: "shared", Open: func(context.Context, *url.URL) (waltz.Transport, error) { return t, nil }}
	log, err := waltz.Dial(ctx, "shared://", waltz.Options{Schemes: []waltz.Scheme{scheme}})
	if err != nil {
		return fmt.Errorf("reach the process that serves the log in %s: %w", o.Dir, err)
	}
	defer func() { _ = log.Close() }() // it has only asked
	if o.Partitions != 0 && o.Partitions != log.Partitions() {
		return &PartitionsError{Dir: o.Dir, Have: log.Partitions(), Asked: o.Partitions}
	}
	if limit := log.Limits().LocksMax; limit < o.Server.LocksMax {
		cmp.Or(o.Logger, slog.Default()).Warn("another process serves the log with a lower locks-max: restart this process after that process has ended", "dir", o.Dir, "locks_max", limit)
	}
	return nil
}

func (s *standby) dial(ctx context.Context, address string) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.life.Err() != nil {
		return nil, ErrClosed
	}
	if s.own != nil {
		return s.own.Dial(ctx, address)
	}
	conn, err := dialInFolder(ctx, s.options.Dir)
	if err == nil {
		return conn, nil
	}
	if s.options.Sharing != Shared {
		return nil, fmt.Errorf("no process serves the log in %s: %w", s.options.Dir, err)
	}
	s.own, err = s.succeed()
	if err != nil {
		return nil, err
	}
	return s.own.Dial(ctx, address)
}

// succeed opens the folder of a process that has ended. A mistake in this process's settings shows only now, when
// callers already depend on the log. So the log then continues with its stored settings.
func (s *standby) succeed() (*Waltz, error) {
	o := s.options
	w, err := Open(s.life, o)
	if _, locked := errors.AsType[*LockedError](err); err == nil || locked || s.life.Err() != nil {
		return w, err
	}
	if o.Retention != "" || o.Archive != "" || o.Listen != "" {
		o.Retention = ""
		o.Archive = ""
		o.Listen = ""
		if w, again := Open(s.life, o); again == nil {
			o.Logger.Error("the log continues with its stored retention and archive, and without listen: correct its address, and restart this process", "dir", o.Dir, "error", err)
			return w, nil
		}
	}
	if time.Since(s.warned) >= warnEvery {
		s.warned = time.Now()
		o.Logger.Error("the process that served the log has ended, and this process can't open the folder", "dir", o.Dir, "error", err)
	}
	return nil, err
}

func (s *standby) close() error {
	s.end()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.own == nil {
		return nil
	}
	return s.own.Transport().Close()
}
