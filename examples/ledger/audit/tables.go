package audit

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/examples/ledger/view"
	"github.com/waltz-log/waltz/waltz"
)

// Marks checks a view's high-water marks against a log, and adds to the report what is wrong,
// and how far the view is behind. ends has the last transaction of each partition of the log.
// ok is true if the view can be compared with a replay of the log.
func (r *Report) Marks(marks []view.Mark, logID string, ends []waltz.ID) (ok bool) {
	before, at := r.ProblemCount, map[waltz.Partition]bool{}
	for _, m := range marks {
		at[m.Partition] = true
		switch {
		case int(m.Partition) >= len(ends):
			r.differs("it has a mark of partition %d, the log has %d partitions", m.Partition, len(ends))
		case m.LogID != logID:
			r.differs("partition %d was built from log %q, and this is log %q", m.Partition, m.LogID, logID)
		case m.ID > ends[m.Partition]:
			r.differs("partition %d is at transaction %d, beyond the log's end at %d", m.Partition, m.ID, ends[m.Partition])
		case m.ID < waltz.None:
			r.differs("partition %d is at transaction %d, which is not a valid ID", m.Partition, m.ID)
		default:
			r.Behind += int64(ends[m.Partition] - m.ID)
		}
	}
	for p := range waltz.Partition(len(ends)) {
		if !at[p] {
			r.differs("it has no mark of partition %d", p)
		}
	}
	return r.ProblemCount == before
}

// Letters adds to the report that a view is incomplete, if it has open dead letters. It also
// adds each void transaction that the view has applied.
func (r *Report) Letters(l view.Letters) {
	for _, o := range l.VoidApplied {
		r.differs("it has applied transaction %d of partition %d, which is void: rebuild it in a new database", o.ID, o.Partition)
	}

	letters := "1 dead letter is open:"
	switch r.DeadLetters = l.Open; l.Open {
	case 0:
		return
	case 1:
	default:
		letters = fmt.Sprintf("%d dead letters are open, the first is", l.Open)
	}
	r.problem("the view is incomplete: %s transaction %d of partition %d; see waltz dead list --view %s", letters, l.First.ID, l.First.Partition, view.Name)
}

// Missing adds to the report that the view can't be read. It does not exist, or is not complete.
func (r *Report) Missing(err error) { r.differs("%v", err) }

func (r *Report) differs(format string, args ...any) {
	r.ViewDiffers = true
	r.problem("the view differs: %s", fmt.Sprintf(format, args...))
}

// Tables checks the sums of a view, and compares it with replayed, a view that was built from
// the same part of the same log. It adds to the report what is wrong: for each table, the first
// difference.
func (r *Report) Tables(ctx context.Context, live, replayed view.Querier) error {
	sums, err := view.ReadSums(ctx, live)
	if err != nil {
		return fmt.Errorf("audit view: %w", err)
	}
	if sums.AllMinor != 0 || sums.PostedMinor != 0 {
		r.differs("its books don't balance: accounts sum to %d, postings to %d", sums.AllMinor, sums.PostedMinor)
	}
	if sums.TransitMinor != sums.PendingMinor {
		r.differs("its transit accounts hold %d, pending transfers come to %d", sums.TransitMinor, sums.PendingMinor)
	}
	differences, err := view.Compare(ctx, live, replayed)
	if err != nil {
		return fmt.Errorf("audit view: %w", err)
	}
	for _, d := range differences {
		r.differs("%s", d)
	}
	return nil
}
