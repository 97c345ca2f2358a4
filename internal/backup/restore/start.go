package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
)

// ErrNothingToAdopt: the backup can't serve as an archive. Nothing was changed.
var ErrNothingToAdopt = errors.New("the backup can't be adopted")

// Adoption says which packs a restore leaves where they are.
type Adoption struct {
	// Archives are those of the backup and of the backups that it depends on, the oldest first.
	Archives []Archive
	// Verify fetches all packs, and adopts none from a damaged one on. Otherwise, only their names
	// are checked.
	Verify bool
}

// Archive is the archive in one backup. Its cuts say how much of it belongs to the restored history.
type Archive struct {
	metadata.EarlierArchive
	Packs *archive.Archive

	store backup.Store
}

// readerOf returns a reader of the packs in some archives.
func readerOf(all []Archive, holes hole.List) *archive.Reader {
	o := archive.ReaderOptions{Holes: holes}
	for _, s := range all {
		o.Earlier = append(o.Earlier, archive.Source{Archive: s.Packs, Cuts: s.Cuts})
	}
	return archive.NewReader(o)
}

// start is where the replicas of a partition begin. They get no record below it.
type start struct {
	id    txn.ID
	below session.Map // of the records below id
}

func (s start) stamp() txn.SessionID { return s.below.StampAt(s.id - 1) }

// planStarts decides the local starts and the retention of the new log. It only reads.
func (a *attempt) planStarts(ctx context.Context) error {
	old := a.Backup.Retention
	discards := old != nil && old.Discard
	lost := !discards && slices.Max(a.Backup.First()) > 0
	switch {
	case a.Adopt != nil && discards:
		return fmt.Errorf("%w: its log discards old transactions, so it has no archive", ErrNothingToAdopt)
	case a.Adopt != nil && lost:
		return fmt.Errorf("%w: its log has lost its first transactions", ErrNothingToAdopt)
	case a.Adopt != nil && !a.Backup.Packs:
		return fmt.Errorf("%w: it has no packs", ErrNothingToAdopt)
	case lost:
		a.retention = metadata.Retention{First: a.Backup.First(), Revision: 1}
	case discards:
		a.retention = metadata.Retention{Discard: true, Bytes: old.Bytes, Age: old.Age, Revision: 1}
	}
	switch a.retention.Holes = holesUpTo(a.Backup.Holes, a.Cut); {
	case len(a.retention.Holes) > 0:
		a.retention.Revision = 1
		return a.planAdoption(ctx, cmp.Or(a.Adopt, &Adoption{Archives: a.archives}))
	case a.Adopt != nil:
		return a.planAdoption(ctx, a.Adopt)
	case lost || discards:
		return a.planAfterDiscarded(ctx)
	}
	return nil
}

// planAfterDiscarded lets each partition start at the backup's first record. The stamps below it
// are lost, so all get the lowest one that is known. A view that ends there may then be refused, but
// none is accepted by mistake.
func (a *attempt) planAfterDiscarded(ctx context.Context) error {
	first := a.Backup.First()
	stamps := make([]txn.SessionID, len(first))
	for p, end := range a.Backup.Ends {
		stamps[p] = max(end.Stamp, 1) // for a partition without records
	}
	err := a.Backup.Read(ctx, backup.ReadOptions{From: first, To: first}, func(_ record.Frame, s record.Span) error {
		stamps[s.Partition] = s.LastStamp
		return nil
	})
	for p, id := range first {
		if id > 0 {
			stamp := cmp.Or(a.Backup.Begin[p].Stamp, stamps[p])
			a.partitions[p].start = start{id, session.Map{{Stamp: stamp}}}
		}
	}
	return err
}

// planAdoption lets each partition start at its last packed record before any gap. That record is
// copied, so a cut at the gap still leaves the next session one from which to read the time.
//
// It looks for that gap above the last hole. Without Adopt, the partition starts right after the hole.
func (a *attempt) planAdoption(ctx context.Context, o *Adoption) error {
	lost := a.retention.Holes.With(hole.Below(a.Backup.First())...)
	reader := readerOf(o.Archives, lost)
	needed := make([][]txn.ID, len(o.Archives)) // the cuts of each archive in the new log
	for i := range needed {
		needed[i] = slices.Repeat([]txn.ID{txn.None}, len(a.partitions))
	}
	err := parallel.Each(ctx, len(a.partitions), lookupsInFlightMax, func(ctx context.Context, i int) error {
		p := a.partitions[i]
		p.start.id = lost.End(p.number)
		if lost.Next(p.number, 0) < p.start.id { // sound packs precede a hole
			for k, s := range o.Archives {
				needed[k][i] = min(s.Cuts[i], p.start.id-1)
			}
		}
		if a.Adopt != nil {
			reach, err := o.reach(ctx, p.number, p.start.id, a.Cut[i]+1, needed)
			if err != nil {
				return err
			}
			p.start.id = max(reach-1, p.start.id)
		}
		for _, cuts := range needed {
			cuts[p.number] = min(cuts[p.number], p.start.id-1)
		}
		return a.findStamps(ctx, reader, p)
	})
	if err != nil {
		return err
	}
	for i, s := range o.Archives {
		if s.Cuts = needed[i]; slices.Max(s.Cuts) != txn.None {
			a.retention.Earlier = append(a.retention.Earlier, s.EarlierArchive)
			a.retention.Revision = 1
		}
	}
	return nil
}

// findStamps finds the session map below the start of a partition. It begins with the entry at the
// start, which repeats the stamps of a hole before it.
func (a *attempt) findStamps(ctx context.Context, packs *archive.Reader, p *partition) error {
	if p.start.id == 0 {
		return nil
	}
	last := p.start.id - 1
	stamps, err := packs.Stamps(ctx, p.number, p.start.id)
	if archive.IsDamage(err) {
		stamps, err = packs.Stamps(ctx, p.number, last)
	}
	if len(stamps) == 0 {
		stamps = session.Map{{Stamp: 1}}
	}
	p.start.below = stamps.Cut(last)
	if end := a.Backup.Ends[p.number]; end.Last == last && end.Stamp > p.start.stamp() {
		p.start.below = stamps.Cut(last-1).Extend(end.Stamp, last)
	}
	return err
}

// lookupsInFlightMax is how many partitions look at their packs at the same time.
const lookupsInFlightMax = 16

// reach returns the first ID from next on that no archive has, or limit if that is lower. It
// prefers newer archives, and notes in needed up to which ID it has used each.
func (o *Adoption) reach(ctx context.Context, p txn.Partition, next, limit txn.ID, needed [][]txn.ID) (txn.ID, error) {
	for i := len(o.Archives) - 1; i >= 0 && next < limit; i-- {
		s := o.Archives[i]
		if s.Cuts[p] < next {
			continue
		}
		reach := s.Packs.Reach
		if o.Verify {
			reach = s.Packs.VerifiedReach
		}
		end, err := reach(ctx, p, next)
		if err != nil {
			return 0, err
		}
		if end = min(end, s.Cuts[p]+1, limit); end > next {
			next = end
			needed[i][p] = end - 1
			i = len(o.Archives) // begin again with the newest
		}
	}
	return next, nil
}

// hasRetention reports whether the new log needs a release that knows retention.
func (a *attempt) hasRetention() bool { return a.retention.Revision > 0 }

// setting returns the retention as storages keep it, or nil if the new log has none.
func (a *attempt) setting() ([]byte, error) {
	if !a.hasRetention() {
		return nil, nil
	}
	return json.Marshal(a.retention)
}

// saveRetention writes the retention, and replaces what an earlier attempt has left.
func (a *attempt) saveRetention(ctx context.Context) error {
	_, version, err := metadata.LoadRetention(ctx, a.Metadata)
	if err != nil || !a.hasRetention() && version == metadata.Absent {
		return err
	}
	if err := metadata.RaiseFormat(ctx, a.Metadata); err != nil {
		return err
	}
	_, err = metadata.SaveRetention(ctx, a.Metadata, a.retention, version)
	return overtaken(err)
}

// checkStart refuses replicas that an earlier attempt has started above the partition's start, or
// in another history. A start never falls.
func (p *partition) checkStart() error {
	for _, r := range p.replicas {
		if p.agreement(r) < r.promise.Start-1 {
			return fmt.Errorf("%w: an earlier attempt has let partition %d begin at transaction %d, which this one can't use: "+
				"repeat that attempt with its options, or empty the storage nodes and the metadata", ErrOccupied, p.number, r.promise.Start)
		}
	}
	return nil
}

// agreement returns the last ID below the start up to which a replica has the restored history.
func (p *partition) agreement(r *replica) txn.ID {
	return session.Agreement(r.promise.Map, r.promise.Last, p.start.below, p.start.id-1)
}

// trim lets all replicas begin at the partition's start, and asks them for their new state.
func (p *partition) trim(ctx context.Context, setting []byte) error {
	return p.send(ctx, func(ctx context.Context, r *replica) error {
		self := r.promise.Replica
		if common := p.agreement(r); common < min(r.promise.Last, p.start.id-1) {
			if err := r.Truncate(ctx, session.Truncate{Partition: p.number, Session: p.session, Replica: self, Last: common}); err != nil {
				return err
			}
		}
		err := r.Trim(ctx, session.Trim{
			Partition: p.number, Session: p.session, Replica: self,
			Start: p.start.id, Stamp: p.start.stamp(), Map: p.start.below, Setting: setting,
		})
		if err != nil {
			return err
		}
		return p.askAgain(ctx, r)
	})
}
