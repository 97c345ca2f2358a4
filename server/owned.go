package server

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/server/internal/feed"
	"github.com/waltz-log/waltz/server/internal/partition"
	"github.com/waltz-log/waltz/server/internal/replication"
)

// owned is a partition that this server owns. Package assign decides when it comes and goes.
//
//	reading ahead → asking for the hand-over → opening ⇄ open → releasing
//
// The first two are skipped if the last owner is dead or can't serve. Every state can lead to
// releasing, in which clients are sent away and what is in flight is answered.
type owned struct {
	*partition.Partition
	tail       *feed.Tail
	generation atomic.Int64 // of the assignment
	from       string       // the server that must hand it over first; the partition's goroutine clears it
	// These belong to the partition's goroutine, too. See awaitStorage.
	noMajority  bool
	storageBack <-chan struct{}
	// session is the store session that opened last. The next one continues with the
	// replicas that this one has prepared.
	session atomic.Pointer[replication.Session]
}

// own makes this server the owner of a partition. The generation is the number of the
// assignment that says so. If the server owns the partition already, its next store session
// uses the new generation. Otherwise the partition opens in the background. Before that, the
// server at the address from is asked to hand it over, unless from is empty.
//
// Seen is what handOvers returned before the assignment was read. If the partition was handed over
// since, the assignment is out of date, and own does nothing.
func (s *Server) own(p txn.Partition, generation int64, from string, seen uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.mu.stopped || s.mu.handedOver[p] > seen:
	case s.mu.owned[p] != nil:
		s.mu.owned[p].generation.Store(generation)
	default:
		s.mu.owned[p] = s.open(p, generation, from)
	}
}

// handOvers returns how many partitions were handed over to other servers.
func (s *Server) handOvers() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.handOvers
}

// handOver is release, because the next owner asks for the partition. ctx is that of its call.
func (s *Server) handOver(ctx context.Context, p txn.Partition) error {
	s.mu.Lock()
	s.mu.replies++
	s.mu.handOvers++
	s.mu.handedOver[p] = s.mu.handOvers
	s.mu.Unlock()
	context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.replies--
	})
	if s.member != nil {
		s.member.kick() // to learn the new assignment
	}
	return s.release(p)(ctx)
}

// awaitReplies waits until all hand-overs are answered. Then it waits a moment more, because gRPC
// does not say when an answer has left the process.
func (s *Server) awaitReplies(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, handOverMax)
	defer cancel()
	for done := s.handOvers() == 0; !done && ctx.Err() == nil; {
		s.mu.RLock()
		done = s.mu.replies == 0
		s.mu.RUnlock()
		_ = retry.Sleep(ctx, 5*readyPoll)
	}
}

// open begins to open a partition.
func (s *Server) open(p txn.Partition, generation int64, from string) *owned {
	o := &owned{from: from}
	o.generation.Store(generation)
	options := s.partitionOptions(p)
	o.tail = options.Tail
	open := s.o.open
	if open == nil {
		open = func(ctx context.Context, p txn.Partition, committed func(txn.ID)) (partition.Session, error) {
			return s.openSession(ctx, o, p, committed)
		}
	}
	options.Open = func(ctx context.Context, p txn.Partition, committed func(txn.ID)) (partition.Session, error) {
		s.takeOver(ctx, p, o)
		return open(ctx, p, committed)
	}
	if from != "" {
		options.Ahead = func(ctx context.Context) (partition.Reader, txn.ID, error) { return s.readAhead(ctx, p, from) }
	}
	if s.o.Follow != nil {
		every := max(followEvery, time.Duration(s.o.Partitions)*confirmShare)
		options.Follow = &partition.Follow{Source: s.o.Follow, Every: every, Prepare: s.prepareToFollow}
	}
	o.Partition = partition.New(options)
	return o
}

// followEvery is how often a read-only server looks for new transactions.
const followEvery = 250 * time.Millisecond

func (s *Server) prepareToFollow(ctx context.Context) (sealed bool, err error) {
	_, notRead := s.retainer.settings.Fresh(ctx)
	sealed, err = metadata.Sealed(ctx, s.o.Metadata)
	return sealed, cmp.Or(notRead, err, s.cluster.Check(ctx))
}

// takeOver asks the last owner for a partition. If it does not hand it over, the next store
// session ends its session.
func (s *Server) takeOver(ctx context.Context, p txn.Partition, o *owned) {
	if o.from == "" {
		return
	}
	from := o.from
	o.from = ""
	if err := s.member.peers.handOver(ctx, from, p, o.generation.Load()); err != nil && ctx.Err() == nil {
		s.o.Logger.Warn("partition was not handed over, taking it", "partition", p, "from", from, "error", err)
	}
}

// release gives up a partition, so that another server can own it. From now on, clients and
// subscribers are sent away. The caller must call finish, which returns when everything in flight
// is answered and the store session has ended. If ctx ends first, its error says that some
// transactions may be committed or not. It returns nil if the server does not own the partition.
func (s *Server) release(p txn.Partition) (finish func(context.Context) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.mu.owned[p]
	if o == nil {
		return func(context.Context) error { return nil }
	}
	s.mu.owned[p], s.mu.releasing[o] = nil, true
	return func(ctx context.Context) error {
		err := o.Release(ctx)
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.mu.releasing, o)
		return err
	}
}

// lostMax is how long a store session waits for a majority of its storages. A short
// network failure, or the restart of one storage while the connection to another breaks,
// must not end a session. A new session would have to read the end of the log first.
const lostMax = 1500 * time.Millisecond

// confirmShare limits how often idle store sessions check that no newer session has taken
// over. All partitions together check 1,000 times a second at most.
const confirmShare = time.Millisecond

func (s *Server) openSession(ctx context.Context, o *owned, p txn.Partition, committed func(txn.ID)) (partition.Session, error) {
	s.awaitStorage(ctx, o)
	if err := s.retainer.settings.Know(ctx); err != nil {
		return nil, err
	}
	generation, err := s.generation(ctx, o, p)
	if err != nil {
		return nil, err
	}
	last := o.session.Swap(nil)
	session, err := replication.Open(ctx, replication.Config{
		Partition: p, Generation: generation, Metadata: s.o.Metadata, Storages: s.o.Storages, Find: s.o.Find,
		Prepared: last.Prepared(), Retention: s.retainer.trimmer.ForStorages,
		Events: replication.Events{Committed: committed}, Logger: s.o.Logger, QueueMax: 2 * s.o.InFlightBytesMax,
		HealEvery: s.o.HealEvery, LostMax: lostMax, ConfirmEvery: max(time.Second, time.Duration(s.o.Partitions)*confirmShare),
		Settled: s.member.settled,
	})
	if o.noMajority = errors.Is(err, replication.ErrNoMajority); err != nil {
		return nil, err
	}
	o.session.Store(session)
	return session, nil
}

// reopenShare limits how often partitions try to open while their storages are away. Each try reads
// the metadata. Up to 600 partitions together try 20 times a second at most.
const reopenShare = 50 * time.Millisecond

// awaitStorage waits until a storage comes back, if the last attempt to open found no majority.
func (s *Server) awaitStorage(ctx context.Context, o *owned) {
	if s.member == nil {
		return
	}
	if o.noMajority && s.member.storages.failing() {
		select {
		case <-o.storageBack:
		case <-time.After(min(time.Duration(s.o.Partitions)*reopenShare, reopenDamaged)):
		case <-ctx.Done():
		}
	}
	o.storageBack = s.member.storages.comesBack()
}

func (s *Server) partitionOptions(p txn.Partition) partition.Options {
	return partition.Options{
		Partition: p, Tail: s.cache.NewTail(), Cold: s.retainer.cold, Logger: s.o.Logger, Now: s.o.Now,
		DataBytesMax: s.o.DataBytesMax, LocksMax: s.o.LocksMax,
		InboxBytesMax: s.o.InboxBytesMax, InFlightBytesMax: s.o.InFlightBytesMax, FrameBytesMax: s.o.FrameBytesMax,
		WindowTransactions: windowTransactions, LockMarksMax: s.o.LockMarksMax,
		TailBytesMax: s.tailBytes(), Rebuilds: s.rebuilds, KeyRoom: s.keyRoom,
		SearchAttemptsMax: searchAttemptsMax, SearchBytesMax: s.o.InboxBytesMax, SearchNearBytes: searchNearBytes,
		StallMax: stallMax, ReopenFirst: s.o.ReopenFirst, ReopenMax: s.o.ReopenMax, ReopenDamaged: max(reopenDamaged, s.o.ReopenMax),
	}
}

const (
	// rebuildsMax is how many partitions read the end of their log at a time. Each of
	// them needs at most 8 MiB for the records that it is reading, and more memory for
	// the locks and request IDs that it remembers.
	rebuildsMax = 4
	// tailBytesAll is how much all partitions together read when the server starts. Each
	// reads at least tailBytesMin and at most tailBytesMax.
	tailBytesAll = 1 << 30
	tailBytesMin = 4 << 20
	tailBytesMax = 64 << 20
)

// tailBytes returns how many bytes a partition reads from the end of its log when it
// opens. That is enough for several transactions of the largest size.
func (s *Server) tailBytes() int {
	return max(min(tailBytesAll/s.o.Partitions, tailBytesMax), tailBytesMin, 4*s.o.DataBytesMax)
}

// searchAttemptsMax is how many transactions of one partition may wait for a search of
// its log. The log is searched if a client sends a transaction again so late that the
// partition no longer remembers its request ID.
const searchAttemptsMax = 1 << 12

// searchNearBytes is how much of the log a first, short search reads. A partition reads
// about this much in a second.
const searchNearBytes = 256 << 20

// stallMax is how long transactions in flight wait for full storages before their clients
// are told.
const stallMax = 500 * time.Millisecond

// reopenDamaged is how often the server tries to open a partition that damage keeps
// closed. Each try claims a number in the metadata, and storages are rarely restored more
// often than that.
const reopenDamaged = 30 * time.Second
