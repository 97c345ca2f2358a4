package retention

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/metadata"
)

const (
	// rewatchPause is the wait after the metadata could not be watched or read.
	rewatchPause = time.Second
	// loadMax limits one read of the metadata.
	loadMax = 10 * time.Second
	// freshMax is how long [Settings.Fresh] waits for the metadata if it has an earlier answer.
	freshMax = 250 * time.Millisecond
)

// OpenFunc returns the store at an archive's address. It sends no request.
type OpenFunc func(address string) (objectstore.Store, error)

// setting is one version of the retention, with its archives. It never changes.
type setting struct {
	metadata.Retention
	encoded []byte // as storage nodes keep it; nil if the log has no retention

	store   objectstore.Store // of the present archive; nil without one
	sources []archive.Source  // the present archive, and then the earlier ones, the newest first
	reader  *archive.Reader   // nil if there are no sources
}

// Settings follows the retention in the metadata. Its methods may be called concurrently.
type Settings struct {
	store      metadata.Store
	clusterKey string
	open       OpenFunc

	current atomic.Pointer[setting] // nil until the metadata has answered
	changed chan struct{}           // readable after current has changed; for the one Trimmer

	lastRead atomic.Pointer[time.Time] // when Answer last read the archive; nil if that failed
}

// NewSettings returns settings that have read nothing yet. Without a store, there is no retention.
func NewSettings(store metadata.Store, clusterKey string, open OpenFunc) *Settings {
	s := &Settings{store: store, clusterKey: clusterKey, open: open, changed: make(chan struct{}, 1)}
	if store == nil {
		s.current.Store(&setting{})
	}
	return s
}

// Watch reads the retention after each change, until ctx ends.
func (s *Settings) Watch(ctx context.Context) {
	for s.store != nil && ctx.Err() == nil {
		s.follow(ctx)
		_ = retry.Sleep(ctx, rewatchPause)
	}
}

// follow is Watch until the first failure.
func (s *Settings) follow(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changes, err := s.store.Watch(ctx, metadata.RetentionKey)
	for open := err == nil; open; _, open = <-changes {
		if _, err := s.load(ctx); err != nil {
			return
		}
	}
}

// Know reads the retention, unless it was read before. A partition must not open before that.
func (s *Settings) Know(ctx context.Context) error {
	if s.current.Load() != nil {
		return nil
	}
	_, err := s.load(ctx)
	return err
}

// Last returns the retention as it was last read.
func (s *Settings) Last() metadata.Retention { return s.last().Retention }

func (s *Settings) last() *setting {
	if current := s.current.Load(); current != nil {
		return current
	}
	return &setting{}
}

// Fresh reads the retention. While the metadata is unreachable, it returns the last one, if any.
func (s *Settings) Fresh(ctx context.Context) (metadata.Retention, error) {
	if s.current.Load() == nil {
		err := s.Know(ctx)
		return s.Last(), err
	}
	if s.store != nil {
		ctx, cancel := context.WithTimeout(ctx, freshMax)
		defer cancel()
		_, _ = s.load(ctx) // the watch tries again
	}
	return s.Last(), nil
}

// load reads the retention, and returns the current setting. That is the same pointer as long as the
// retention is the same.
//
// Nobody deletes a retention, or lowers its revision. If that seems so, the metadata was lost or set
// back. Then the last one stays, so that the archive can still be read, and load returns nil.
func (s *Settings) load(ctx context.Context) (*setting, error) {
	ctx, cancel := context.WithTimeout(ctx, loadMax)
	defer cancel()
	for {
		before := s.current.Load()
		r, version, err := metadata.LoadRetention(ctx, s.store)
		if err != nil {
			return nil, fmt.Errorf("read the retention: %w", err)
		}
		if version == metadata.Absent || before != nil && r.Revision < before.Revision {
			s.current.CompareAndSwap(nil, &setting{})
			return nil, nil
		}
		encoded, err := json.Marshal(r)
		if err != nil {
			return nil, fmt.Errorf("encode the retention: %w", err)
		}
		if before != nil && slices.Equal(before.encoded, encoded) {
			return before, nil
		}
		// If another call was faster, nobody knows which of the two has read the newer value.
		if next := s.newSetting(r, encoded); s.current.CompareAndSwap(before, next) {
			parallel.Wake(s.changed)
			return next, nil
		}
	}
}

func (s *Settings) newSetting(r metadata.Retention, encoded []byte) *setting {
	next := &setting{Retention: r, encoded: encoded}
	o := archive.ReaderOptions{First: r.First, Holes: r.Holes}
	for _, e := range r.Earlier {
		if len(e.Cuts) > 0 { // a Source without cuts would stand for all transactions
			o.Earlier = append(o.Earlier, archive.Source{Archive: archive.New(s.openStore(e.Address), e.ClusterKey), Cuts: e.Cuts})
		}
	}
	next.sources = slices.Clone(o.Earlier)
	if r.Archive != "" {
		next.store = s.openStore(r.Archive)
		o.Current = archive.New(next.store, s.clusterKey)
		next.sources = append(next.sources, archive.Source{Archive: o.Current})
	}
	slices.Reverse(next.sources)
	if len(next.sources) > 0 {
		next.reader = archive.NewReader(o)
	}
	return next
}

// openStore returns the store at an address. One that can't be opened counts as unreachable.
func (s *Settings) openStore(address string) objectstore.Store {
	store, err := s.open(address)
	if err != nil {
		return objectstore.Unavailable(safeurl.Show(address), err)
	}
	return store
}
