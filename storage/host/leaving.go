package host

import (
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/storagewire"
	"github.com/waltz-log/waltz/storage"
)

// leavingMax is how long an announcement holds if its command does not come back.
const leavingMax = time.Minute

// leaving has the replicas that a command is about to remove or reset.
//
// A command announces its replica first. Then it looks whether the other replicas can serve the
// partition, and counts none that is announced. So of two commands on two storages, at least one sees
// the other. A storage carries out the command only while the announcement holds, and keeps the
// announcement until the change is visible.
type leaving struct {
	mu  sync.Mutex
	all map[txn.Partition]announcement
}

type announcement struct {
	number uint64
	until  time.Time
	begun  bool // its command is being carried out
}

func (a announcement) holds() bool { return a.begun || time.Now().Before(a.until) }

// announce replaces an earlier announcement, unless that command has begun.
func (l *leaving) announce(p txn.Partition, number uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all == nil {
		l.all = map[txn.Partition]announcement{}
	}
	if !l.all[p].begun {
		l.all[p] = announcement{number: number, until: time.Now().Add(leavingMax)}
	}
}

func (l *leaving) withdraw(p txn.Partition, number uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.all[p]; a.number == number && !a.begun {
		delete(l.all, p)
	}
}

// now returns the partitions whose announcements hold, and forgets the others.
func (l *leaving) now() map[txn.Partition]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.all, func(_ txn.Partition, a announcement) bool { return !a.holds() })
	all := map[txn.Partition]bool{}
	for p := range l.all {
		all[p] = true
	}
	return all
}

// do calls change if the announcement holds, or if number is 0. If change fails, it may still take
// effect, so the announcement stays for a while.
func (l *leaving) do(p txn.Partition, number uint64, change func() error) error {
	if number == 0 {
		return change()
	}
	l.mu.Lock()
	a := l.all[p]
	if a.number != number || a.begun || !a.holds() {
		l.mu.Unlock()
		return storagewire.Fail(storagewire.Busy, "partition %d: nothing was changed, because another command works on this replica, or the check of the other replicas is too old: try again", p)
	}
	l.all[p] = announcement{number: number, begun: true}
	l.mu.Unlock()
	err := change()
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.all, p)
	if err != nil && !errors.Is(err, storage.ErrOtherIncarnation) && !errors.Is(err, storage.ErrNoReplica) {
		l.all[p] = announcement{number: number, until: time.Now().Add(leavingMax)}
	}
	return err
}
