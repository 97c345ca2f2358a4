package embedded

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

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
	// no such process at first, Guest is the same as Exclusive.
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
			return connect(o), nil
		}
		w, err := Open(ctx, o)
		if err == nil {
			return w.Transport(), nil
		}
		_, locked := errors.AsType[*LockedError](err)
		if !locked || o.Sharing != Shared || time.Since(began) > lockedWait {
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

	mu  sync.Mutex
	own *Waltz // nil until this process has opened the folder
}

func connect(o Options) waltz.Transport {
	// The client is already using this log, whatever the address says.
	o.Mode = OpenExisting
	o.Partitions = 0
	s := &standby{options: o}
	s.life, s.end = context.WithCancel(context.Background())
	return waltz.Transport{Addresses: []string{"embedded"}, Dial: s.dial, Close: s.close}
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
	s.own, err = Open(s.life, s.options)
	if err != nil {
		return nil, err
	}
	return s.own.Dial(ctx, address)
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
