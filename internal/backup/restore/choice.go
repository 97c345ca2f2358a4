package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/text/plural"
)

// Excess describes what a cut has beyond a consistent one. The slices are by partition.
type Excess struct {
	// Transactions may lack others that were acknowledged before they were sent.
	Transactions []int64
	// Orphans are those of them that are outcomes of follow-ups whose cause the cut lacks.
	Orphans []int64
}

// FindExcess compares a cut with a consistent one. It reads the records between them.
func FindExcess(ctx context.Context, b *backup.Reader, consistent, cut []txn.ID) (Excess, error) {
	e := Excess{Transactions: make([]int64, len(cut)), Orphans: make([]int64, len(cut))}
	for p := range cut {
		e.Transactions[p] = int64(max(0, cut[p]-consistent[p]))
	}
	o := backup.ReadOptions{From: backup.Next(consistent), To: cut}
	err := eachCrossing(ctx, b, o, func(p txn.Partition, cause reaction.Position) error {
		if cause.ID > cut[cause.Partition] {
			e.Orphans[p]++
		}
		return nil
	})
	return e, err
}

// crossing returns the cause of a transaction, if that is an outcome in another partition.
func crossing(b *backup.Reader, p txn.Partition, key []byte) (reaction.Position, bool) {
	cause, ok := reaction.CauseOf(string(key))
	return cause, ok && cause.Partition != p && int(cause.Partition) < b.Partitions
}

// eachCrossing calls visit for each outcome that is in another partition than its cause.
func eachCrossing(ctx context.Context, b *backup.Reader, o backup.ReadOptions, visit func(txn.Partition, reaction.Position) error) error {
	return b.Read(ctx, o, func(f record.Frame, s record.Span) error {
		for r := range f.Trusted() {
			cause, crosses := crossing(b, s.Partition, r.Key)
			if !crosses {
				continue
			}
			if err := visit(s.Partition, cause); err != nil {
				return err
			}
		}
		return nil
	})
}

// Choice says what one value of --until does.
type Choice struct {
	Until          string       `json:"until"`
	Cuts           []txn.ID     `json:"cuts"`
	Lost           PerPartition `json:"lost"`                   // in the backup, but not restored
	BeyondComplete PerPartition `json:"beyond_complete"`        // restored, but earlier ones may be missing
	Orphans        PerPartition `json:"outcomes_without_cause"` // those of them that follow-ups have put
}

// Choices are the ways to restore a backup whose partitions end at different moments.
type Choices []Choice

// findChoices returns the choices for a backup that has more than its consistent cut.
func findChoices(ctx context.Context, b *backup.Reader, consistent []txn.ID) (Choices, error) {
	excess, err := FindExcess(ctx, b, consistent, b.Last())
	if err != nil {
		return nil, err
	}
	var all Choices
	none := make(PerPartition, b.Partitions)
	if b.Complete() != 0 {
		all = append(all, Choice{UntilComplete, consistent, excess.Transactions, none, none})
	}
	return append(all, Choice{UntilEnd, b.Last(), none, excess.Transactions, excess.Orphans}), nil
}

// explain returns a line for each choice.
func (all Choices) explain() string {
	var text strings.Builder
	for _, c := range all {
		fmt.Fprintf(&text, "\n  --until %-9s ", c.Until)
		if c.Until == UntilComplete {
			fmt.Fprintf(&text, "is consistent across partitions, and loses %s", c.Lost.describe("transaction"))
			continue
		}
		fmt.Fprintf(&text, "loses nothing of the backup, but keeps %s that may lack earlier ones in other partitions", c.BeyondComplete.describe("transaction"))
		if slices.Max(c.Orphans) > 0 {
			fmt.Fprintf(&text, ", including %s whose cause is lost", c.Orphans.describe("follow-up"))
		}
	}
	return text.String()
}

func (all Choices) String() string {
	var lines []string
	for _, c := range all {
		lines = append(lines, fmt.Sprintf("%s: lost %v, beyond_complete %v, outcomes_without_cause %v", c.Until, c.Lost, c.BeyondComplete, c.Orphans))
	}
	return cmp.Or(strings.Join(lines, "\n\t"), "none")
}

// MarshalJSON implements json.Marshaler.
func (all Choices) MarshalJSON() ([]byte, error) {
	return json.Marshal(append([]Choice{}, all...)) // never null
}

// PerPartition has a count for each partition.
type PerPartition []int64

// Lost counts the transactions that a backup has above a cut.
func Lost(b *backup.Reader, cut []txn.ID) PerPartition {
	lost := make(PerPartition, len(cut))
	for p, last := range b.Last() {
		lost[p] = int64(max(0, last-cut[p]))
	}
	return lost
}

func (counts PerPartition) sum() (sum int) {
	for _, n := range counts {
		sum += int(n)
	}
	return sum
}

// describe returns the sum and its parts, as in "2 transactions (2 in partition 0)".
func (counts PerPartition) describe(thing string) string {
	var parts []string
	for p, n := range counts {
		if n > 0 {
			parts = append(parts, fmt.Sprintf("%d in partition %d", n, p))
		}
	}
	return fmt.Sprintf("%s (%s)", plural.Count(counts.sum(), thing), strings.Join(parts, ", "))
}
