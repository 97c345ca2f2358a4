package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/txn"
)

const (
	// packersMax is how many partitions are packed at a time.
	packersMax = 16
	// packMemory bounds the records of all packs that are being built.
	packMemory = 2 * archive.PackBytes
	// packsPerCheckpoint is the number of full packs for each partition after which the chain gets a
	// checkpoint, however young the last one is.
	packsPerCheckpoint = 4
)

// packer decides when packs and checkpoints are made. A partition gets a pack when it has enough
// records for one. For a checkpoint, all partitions get one, however little they have.
//
// It reads the records from the log again, one range at a time. So it holds nothing in memory for a
// partition that is waiting, and it needs no small object.
type packer struct {
	*upkeep
	memory *semaphore.Weighted
	filled atomic.Bool  // packs have all records up to Begin
	demand atomic.Int64 // a checkpoint must have at least this many objects

	mu   sync.Mutex
	seen []volume // by partition: what the copier has added since the last pack

	// Only step uses these.
	tips        []tip     // by partition; nil before the first step
	chain       volume    // of the whole chain
	checkpoints int64     // their number, as far as it is known
	goal        *position // of the next checkpoint, once that is due
}

// volume is an amount of records.
type volume struct{ records, bytes int64 }

// tip is where a partition's packs end.
type tip struct {
	last   txn.ID
	stamp  txn.SessionID // of last; 0 if it is not known
	loaded bool          // the catalog has said so; otherwise it may have more
	sample volume        // of the last pack
}

func newPacker(u *upkeep) *packer {
	return &packer{upkeep: u, memory: semaphore.NewWeighted(packMemory), seen: make([]volume, u.manifest.Partitions)}
}

// saw notes that the copier has added a frame.
func (k *packer) saw(f frame) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.seen[f.Partition].records += int64(f.Records)
	k.seen[f.Partition].bytes += int64(len(f.bytes))
}

// require makes a checkpoint due that is past an object.
func (k *packer) require(object int64) {
	for old := k.demand.Load(); old <= object && !k.demand.CompareAndSwap(old, object+1); {
		old = k.demand.Load()
	}
}

// packBytes returns the size of a full pack. The log trims whole packs, so a partition's share of
// the retention must have room for several.
func (k *packer) packBytes(m *Manifest) int64 {
	if m.Retention == nil || m.Retention.Bytes == 0 {
		return k.PackBytes
	}
	return max(1, min(k.PackBytes, m.Retention.Share(m.Partitions)/4))
}

func (k *packer) packAge(m *Manifest) time.Duration {
	if m.Retention == nil || m.Retention.Age == 0 {
		return k.PackAge
	}
	return min(k.PackAge, m.Retention.Age/4)
}

// step makes the packs and the checkpoint that are due.
func (k *packer) step(ctx context.Context) error {
	end := k.end.Load()
	if k.tips == nil || k.goal != nil || k.checkpointDue(end) {
		if err := k.loadBase(ctx, end); err != nil { // another writer may have made one
			return err
		}
		if !k.checkpointDue(end) {
			k.goal = nil
		} else if base := k.base.Load(); k.goal == nil || base != nil && base.objects > k.goal.objects || !AtMost(k.goal.Last(), end.Last()) {
			k.goal = end
		}
	}
	k.tellPacked()
	defer k.tellPacked()
	if err := k.packAll(ctx, end); err != nil {
		return err
	}
	if k.goal != nil {
		if err := k.writeCheckpoint(ctx, *k.goal); err != nil {
			return err
		}
		k.goal = nil
	}
	k.Monitor.packsDue(false)
	return nil
}

func (k *packer) checkpointDue(end *position) bool {
	base := k.base.Load()
	switch {
	case base == nil:
		return true
	case end.objects < base.objects:
		return false
	case k.filled.Load() && !base.whole:
		return true
	case end.objects == base.objects:
		return false
	}
	age := k.now().Sub(base.made.Time())
	return k.demand.Load() > base.objects || age >= k.packAge(&end.Manifest) || age < -ClockSlack ||
		end.Bytes-base.Bytes >= packsPerCheckpoint*int64(end.Partitions)*k.packBytes(&end.Manifest)
}

// loadBase finds the latest checkpoint.
func (k *packer) loadBase(ctx context.Context, end *position) error {
	base, count, err := lastCheckpoint(ctx, k.store, max(end.checkpoints, k.checkpoints))
	if err != nil {
		return err
	}
	k.checkpoints = count
	floor := end.origin().Ends
	if base != nil {
		k.setBase(base)
		floor = base.Ends
	}
	first := k.tips == nil
	if first {
		k.tips = make([]tip, len(floor))
	}
	for p, e := range floor {
		if first || e.Last > k.tips[p].last {
			k.tips[p] = tip{last: e.Last, stamp: e.Stamp}
		}
	}
	return nil
}

func (k *packer) setBase(c *checkpoint) {
	k.base.Store(c)
	k.Monitor.update(func(s *Status) { s.NeedsEarlier = c.Earlier != nil && !c.whole })
}

// writeCheckpoint stores the next checkpoint, unless another writer is faster. Packs must have all
// records up to its position.
func (k *packer) writeCheckpoint(ctx context.Context, at position) error {
	base := k.base.Load()
	wasWhole := base != nil && base.whole
	c := &checkpoint{at, txn.TimestampOf(k.now()), wasWhole || k.filled.Load()}
	c.checkpoints = k.checkpoints + 1
	name := checkpointName(k.checkpoints)
	switch err := k.store.Create(ctx, name, c.encode()); {
	case errors.Is(err, fs.ErrExist):
		return k.loadBase(ctx, &at)
	case err != nil:
		return fmt.Errorf("write %s in %s: %w", name, k.store, err)
	}
	k.checkpoints++
	k.setBase(c)
	if c.whole && !wasWhole {
		k.Logger.Info("backup is whole, and no longer needs the earlier one", "destination", k.store.String(), "earlier", c.Earlier.Address)
	}
	return nil
}

// packAll packs all partitions that are due. One that fails holds up no other, unless the store has
// failed.
func (k *packer) packAll(ctx context.Context, end *position) error {
	k.chain = volume{bytes: end.Bytes}
	for p, first := range end.chainFirst() {
		k.chain.records += int64(end.Ends[p].Last + 1 - first)
	}
	var due []txn.Partition
	for p := range txn.Partition(end.Partitions) {
		if k.due(end, p) {
			due = append(due, p)
		}
	}
	if len(due) > 0 || k.goal != nil {
		k.Monitor.packsDue(true)
	}
	var failure atomic.Pointer[error]
	err := eachPartition(ctx, len(due), packersMax, func(ctx context.Context, i txn.Partition) error {
		err := k.catchUp(ctx, end, due[i])
		if err == nil {
			return nil
		}
		k.tips[due[i]].loaded = false
		if stopsAll(err) {
			return err
		}
		failure.CompareAndSwap(nil, &err)
		return nil
	})
	if first := failure.Load(); err == nil && first != nil {
		return *first
	}
	return err
}

// due reports whether a partition needs a pack.
func (k *packer) due(end *position, p txn.Partition) bool {
	switch last := end.Holes.Next(p, k.tips[p].last+1) - 1; {
	case last >= end.Ends[p].Last:
		return false
	case k.goal != nil && last < k.goal.Ends[p].Last:
		return true
	}
	return k.unpackedBytes(end, p) >= k.packBytes(&end.Manifest)
}

// unpackedBytes estimates the size of a partition's records after its last pack. A wrong estimate
// makes a pack smaller, or later.
func (k *packer) unpackedBytes(end *position, p txn.Partition) int64 {
	k.mu.Lock()
	sample := k.seen[p]
	k.mu.Unlock()
	records := int64(end.Ends[p].Last - k.tips[p].last)
	if sample.records < records { // the others are probably like the last pack's
		sample.records += k.tips[p].sample.records
		sample.bytes += k.tips[p].sample.bytes
	}
	if sample.records == 0 {
		sample = k.chain
	}
	return int64(float64(records) * float64(sample.bytes) / float64(sample.records))
}

// catchUp makes the packs of a partition that are due.
func (k *packer) catchUp(ctx context.Context, end *position, p txn.Partition) error {
	t := &k.tips[p]
	if !t.loaded {
		if err := k.loadTip(ctx, p); err != nil {
			return err
		}
	}
	for k.due(end, p) {
		// Small packs take little of the memory, so that many are made at a time.
		size := min(k.packBytes(&end.Manifest), 2*k.unpackedBytes(end, p)+packMemory/packersMax/2)
		ids := end.Holes.Outside(hole.Of(p, t.last+1, end.Ends[p].Last))[0]
		if ids.First > t.last+1 {
			t.stamp = 0
		}
		made, err := k.pack(ctx, Range(ids), t.stamp, size)
		if err != nil {
			return err
		}
		k.Monitor.addPacked(int64(made.Last - t.last))
		*t = tip{made.Last, made.LastStamp, true, volume{int64(made.Last - made.First + 1), made.Bytes}}
		k.mu.Lock()
		k.seen[p].records -= t.sample.records
		k.seen[p].bytes -= t.sample.bytes
		if k.seen[p].records <= 0 || k.seen[p].bytes <= 0 {
			k.seen[p] = volume{}
		}
		k.mu.Unlock()
	}
	return nil
}

// loadTip asks the catalog where a partition's packs end. If that is below the tip, the catalog has
// lost entries. The checker repairs those, so that new packs don't wait.
func (k *packer) loadTip(ctx context.Context, p txn.Partition) error {
	t := &k.tips[p]
	last, err := k.archive.End(ctx, p)
	if d, damaged := errors.AsType[*archive.DamageError](err); damaged {
		if last, err = k.archive.Relist(ctx, p, d.First); archive.IsDamage(err) {
			last = archive.Pack{Last: d.First - 1}
			err = nil
		}
	}
	if err != nil {
		return fromArchive(err, t.last)
	}
	first := last.Last + 1
	if begin := k.end.Load().Begin; begin != nil {
		first = max(first, begin[p].Last+1)
	}
	if first = k.end.Load().Holes.Next(p, first); first <= t.last {
		k.checker.note(lacking(k.store, Range{p, first, t.last}))
	}
	if last.Last >= t.last {
		*t = tip{last: last.Last, stamp: last.LastStamp}
		if last.Bytes > 0 {
			t.sample = volume{int64(last.Last - last.First + 1), last.Bytes}
		}
	}
	t.loaded = true
	return nil
}

// tellPacked tells the monitor how far the packs are.
func (k *packer) tellPacked() {
	var records int64
	for _, t := range k.tips {
		records += int64(t.last + 1)
	}
	k.Monitor.setPacked(records)
}
