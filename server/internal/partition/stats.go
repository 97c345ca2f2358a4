package partition

import (
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/sequencer"
	"github.com/waltz-log/waltz/internal/rpc/wire"
)

// reasonsMax is larger than the number of any reason.
const reasonsMax = wire.Sealed + 1

// LatencyBounds are the upper bounds of the buckets for commit latencies. One more bucket
// counts what is above them.
var LatencyBounds = [...]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond,
	50 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond, time.Second, 5 * time.Second,
}

// Stats is a snapshot of a partition. Counters only grow while the process runs.
type Stats struct {
	Partition txn.Partition
	Open      bool
	Damaged   bool          // it stays closed: everything that a session needs is damaged
	Stalled   bool          // open, but nothing can be committed, since storages are full
	Session   txn.SessionID // the open session

	HighWaterMark txn.ID
	InFlight      int64 // sequenced transactions that are not committed yet
	InboxBytes    int64
	Subscribers   int
	ClockAhead    time.Duration // how far the last transaction's time is ahead of this machine's clock
	CommitWait    time.Duration // for how long transactions have been in flight without any commit

	Sequenced, SequencedBytes uint64 // transactions, and bytes of their records
	Frames                    uint64
	Committed                 uint64 // transactions
	Duplicates                uint64 // attempts that got the answer of an earlier sending
	Refused                   map[wire.Reason]uint64
	Searches                  uint64 // resends that were searched for in the log
	Opens, Losses             uint64 // of store sessions
	DamagedTails              uint64 // sessions that opened on a log whose end is damaged
	FedCachedBytes            uint64 // sent to subscribers from memory
	FedReadBytes              uint64 // sent to subscribers from storages

	Replicas   Replicas // of the open session; the server fills it in
	LocalStart txn.ID   // the first transaction that the storages have; the server fills it in
	Trim       Trim     // the server fills it in

	CommitLatency      [len(LatencyBounds) + 1]uint64 // number of frames in each bucket, from sequencing to commit
	CommitLatencyTotal time.Duration
}

// Trim says how far a partition is from its retention.
type Trim struct {
	ExcessBytes int64         // about how much it has beyond its share
	ExcessAge   time.Duration // by how much its oldest transaction is too old
	WaitsFor    string        // why the local start does not rise, as a label; empty if nothing holds it back
}

// Replicas describes the replicas of a partition.
type Replicas struct {
	Counting    int    // they take appends and count towards a majority
	CatchingUp  int    // they take appends, but lack some that the others have
	Away        int    // they do not take part
	CopiedBytes uint64 // bytes copied in this session to replicas that were behind
	Each        []Replica
}

// Replica describes one replica of a partition.
type Replica struct {
	Storage  string
	Away     bool  // it does not take part, and the rest is unknown
	Counting bool  // it counts towards a majority
	Lag      int64 // committed transactions that it has not answered
}

// counters are written by the owner once for each frame, and by subscriptions once for
// each message.
type counters struct {
	sequencedN, sequencedBytes, frames, committedN, duplicates atomic.Uint64
	searches, opens, losses, fedCached, fedRead, damagedTails  atomic.Uint64
	committedBytes                                             atomic.Uint64
	refusals                                                   [reasonsMax]atomic.Uint64
	latency                                                    [len(LatencyBounds) + 1]atomic.Uint64
	latencyTotal, inFlight                                     atomic.Int64
	time                                                       atomic.Int64 // timestamp of the last transaction
	waitingSince                                               atomic.Int64 // start of Stats.CommitWait, on the scale of Frame.Begun
}

func (c *counters) sequenced(f *sequencer.Frame, inFlight int) {
	if c.inFlight.Load() == 0 {
		c.waitingSince.Store(f.Begun)
	}
	c.inFlight.Store(int64(inFlight))
	c.frames.Add(1)
	c.sequencedN.Add(uint64(f.Last - f.First + 1))
	c.sequencedBytes.Add(uint64(len(f.Records)))
}

func (c *counters) committed(f *sequencer.Frame, inFlight int, took time.Duration) {
	c.waitingSince.Store(f.Begun + int64(took))
	c.inFlight.Store(int64(inFlight))
	c.committedN.Add(uint64(f.Last - f.First + 1))
	c.committedBytes.Add(uint64(len(f.Records)))
	i := 0
	for i < len(LatencyBounds) && took > LatencyBounds[i] {
		i++
	}
	c.latency[i].Add(1)
	c.latencyTotal.Add(int64(took))
}

// CommittedBytes returns the size of all records that were committed since the partition was made.
func (p *Partition) CommittedBytes() uint64 { return p.counters.committedBytes.Load() }

func (c *counters) refused(r wire.Reason, n int) {
	if r > 0 && r < reasonsMax {
		c.refusals[r].Add(uint64(n))
	}
}

// Fed implements feed.Stats.
func (p *Partition) Fed(bytes int, cached bool) {
	if cached {
		p.counters.fedCached.Add(uint64(bytes))
		return
	}
	p.counters.fedRead.Add(uint64(bytes))
}

// Stats returns a snapshot.
func (p *Partition) Stats() Stats {
	c := &p.counters
	s := Stats{
		Partition: p.o.Partition, InboxBytes: p.inbox.waiting(), Subscribers: p.o.Tail.Subscribers(),
		Committed: c.committedN.Load(), SequencedBytes: c.sequencedBytes.Load(), Frames: c.frames.Load(),
		Duplicates: c.duplicates.Load(), Searches: c.searches.Load(), Opens: c.opens.Load(), Losses: c.losses.Load(),
		DamagedTails:   c.damagedTails.Load(),
		FedCachedBytes: c.fedCached.Load(), FedReadBytes: c.fedRead.Load(),
		CommitLatencyTotal: time.Duration(c.latencyTotal.Load()), Refused: map[wire.Reason]uint64{},
	}
	s.HighWaterMark, s.Open = p.o.Tail.Committed()
	s.ClockAhead = max(0, txn.Timestamp(c.time.Load()).Time().Sub(p.o.Now()))
	if ref := p.session.Load(); ref != nil {
		s.Session, s.Stalled = ref.ID(), p.stalled.Load()
	} else {
		s.Damaged = p.whyNot().damaged
	}
	s.Sequenced = c.sequencedN.Load()
	s.InFlight = c.inFlight.Load()
	if s.InFlight > 0 {
		s.CommitWait = p.o.Now().Sub(p.created) - time.Duration(c.waitingSince.Load())
	}
	for r := range c.refusals {
		if n := c.refusals[r].Load(); n > 0 {
			s.Refused[wire.Reason(r)] = n
		}
	}
	for i := range c.latency {
		s.CommitLatency[i] = c.latency[i].Load()
	}
	return s
}
