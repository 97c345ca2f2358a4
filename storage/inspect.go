package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/journal"
	"github.com/waltz-log/waltz/storage/internal/replicas"
	"github.com/waltz-log/waltz/storage/internal/segment"
)

// ErrNoStorage is returned by Inspect for a folder that holds no storage.
var ErrNoStorage = errors.New("there is no storage")

// Inspection reads the folder of a storage that does not run, and never changes it. It shows what the
// next start would find. No storage can start in the folder before Close.
type Inspection struct {
	s       *Storage // it counts as closed, has no journal, and runs no goroutine
	journal journal.Found
	unsure  []string // indexes that a crash may leave incomplete
}

// Inspect replays the journal of a folder in memory. It needs only Dir and FS of the options, and no
// right to write. Errors may wrap [ErrNoStorage], [ErrLocked], [ErrNewerFormat] or [ErrHeaderDamaged].
func Inspect(o Options) (_ *Inspection, err error) {
	o.FS = forgiving{vfs.ReadOnly(o.folder().fs)}
	lock, err := o.folder().lock()
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("inspect %s: %w", o.Dir, err), lock.Close())
		}
	}()
	key, odd, err := o.folder().identity()
	if err != nil {
		return nil, err
	}
	if o.ClusterKey = key; key == "" {
		return nil, ErrNoStorage
	}
	if o, err = o.withDefaults(); err != nil {
		return nil, err
	}
	in := &Inspection{s: newStorage(o)}
	s := in.s
	s.lock, s.mu.closed = lock, true
	s.cancel(ErrClosed)
	if odd != nil {
		s.noteOdd(&DamagedError{Last: txn.None, File: path.Join(o.Dir, headerName), Reason: odd.Error()})
	}
	if in.journal, err = s.recover(in.adopt); err != nil {
		return nil, err
	}
	return in, nil
}

// forgiving lets an inspection pass over what a start would tidy up: files that are left over, and
// folders that are missing.
type forgiving struct{ vfs.FS }

func (forgiving) Remove(string) error { return nil }

func (f forgiving) List(dir string) ([]string, error) {
	names, err := f.FS.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

// adopt is like [Storage.adopt], but only hides what that would cut.
func (in *Inspection) adopt(p txn.Partition, state *replicas.State, log *segment.Log) (err error) {
	if log == nil {
		if log, err = in.s.openLog(p); err != nil {
			return err
		}
	}
	in.s.mu.replicas[p] = &replica{State: state, log: log}
	if !stateLost(state) {
		in.unsure = append(in.unsure, log.Hide(state.InSegments))
	}
	return nil
}

// Close releases the folder.
func (in *Inspection) Close() error {
	in.s.files.Close()
	return in.s.lock.Close()
}

// ClusterKey returns the key of the cluster that the folder belongs to.
func (in *Inspection) ClusterKey() string { return in.s.o.ClusterKey }

// Journal returns the number of journal files that a start would replay. If the last write was cut
// short, torn says where. That is no damage: nothing in it was acknowledged.
func (in *Inspection) Journal() (files int, torn string) {
	if in.journal.Torn != (journal.Place{}) {
		torn = in.journal.Torn.String()
	}
	return len(in.journal.Files), torn
}

// List is like [Storage.List].
func (in *Inspection) List(ctx context.Context, only ...txn.Partition) ([]ReplicaReport, error) {
	return in.s.List(ctx, only...)
}

// Read is like [Storage.Read], and also reads replicas that are out of service or removed.
func (in *Inspection) Read(ctx context.Context, p txn.Partition, first, last txn.ID, bytesMax int) (record.Frame, error) {
	r := in.s.found(p)
	if r == nil {
		return nil, fmt.Errorf("partition %d: %w", p, ErrNoReplica)
	}
	return in.s.readReplica(ctx, r, first, last, bytesMax, nil)
}

// Verify reads all segments of a replica, so that List knows their damage. After each segment, it
// calls progress with the number of bytes. Inspect has verified the journal.
func (in *Inspection) Verify(ctx context.Context, p txn.Partition, progress func(bytes int64)) error {
	r := in.s.found(p)
	if r == nil || r.Service == replicas.Removing {
		return nil
	}
	return in.s.scrubReplica(ctx, r, segment.Pass{Passed: func(_ txn.ID, _, bytes int64) { progress(bytes) }})
}

// Harmless returns the damage that was found so far and has lost no transaction.
func (in *Inspection) Harmless() []*DamagedError {
	in.s.mu.Lock()
	defer in.s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(in.s.mu.odd), func(d *damage.Error) bool { return slices.Contains(in.unsure, d.File) })
}
