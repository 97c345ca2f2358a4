package contract

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

// Difference says that a column has different values in two copies. It is open while both copies serve and must
// agree on the column. It stays stored after a rebuild, because a rollback brings the wrong rows back.
type Difference struct {
	Copies [2]Copy   `json:"copies"`
	Column string    `json:"column"`
	At     time.Time `json:"at"`
	// Window is the evidence. It is zero if a comparison of the rows has found the difference.
	Window    WindowID `json:"window,omitzero"`
	Tolerated bool     `json:"tolerated,omitempty"`
	// Cleared means that all rows were equal at that time, so that earlier windows no longer count.
	Cleared bool `json:"cleared,omitempty"`
	// Discarded counts each copy's discards of the kinds in which those are unequal. Such a difference has no Column.
	Discarded [2]int64 `json:"discarded,omitzero"`
	// AfterDiscard means that unequal discards may explain the column's values. It is not stored.
	AfterDiscard bool `json:"after_discard,omitempty"`
}

const (
	differencesMax = 500
	evidenceMax    = 8
)

// Text says what differs.
func (d Difference) Text() string {
	if d.Column == "" {
		const text = "%s and %s disagree on which transactions count: operators have discarded %d in the first, and %d in the second"
		return fmt.Sprintf(text, d.Copies[0], d.Copies[1], d.Discarded[0], d.Discarded[1])
	}

	cause := "waltz service compare has found that at "
	if d.Window.Number != 0 {
		cause = fmt.Sprintf("the first sign is a transaction within %s after ", WindowLength)
	}
	return fmt.Sprintf("%s and %s disagree on the values of %s; %s%s", d.Copies[0], d.Copies[1], d.Column, cause, d.At.Format(time.RFC3339))
}

// RecordDifference is the command that finds the rows, and updates the recorded differences.
const RecordDifference = "waltz service compare --log LOG --db FIRST --db SECOND"

// Remedy says how to end the difference.
func (d Difference) Remedy() string {
	const (
		rebuild = "restart only that copy's instances on an empty database, which needs no release"
		locate  = "run the program's verify, or its history for such a row, on each database to see which copy is wrong; " + rebuild + "; if its function is wrong, "

		discards = "if the other copy has the same dead letters, discard them there, too; otherwise remove their cause where they were discarded, and " + rebuild
	)

	repair := locate + "deploy the right function, and a higher Version and Fence; " + intended
	if d.Column == "" {
		repair = discards
	} else if d.Copies[0].Service == d.Copies[1].Service {
		repair = locate + "deploy the right function on each database, with a higher Version and Fence"
	}

	if d.AfterDiscard {
		repair = "operators have discarded transactions in only one copy, which verify accepts; for the rows of those transactions: " + discards + "; for other rows: " + repair
	}
	return "find the rows with " + RecordDifference + ", and run that again after the repair; " + repair
}

// Differences returns the open differences.
func (c *Catalog) Differences() (all []Difference) {
	for _, p := range c.copyPairs() {
		only := c.Comparison.unequalDiscards(p)
		for _, d := range slices.Backward(c.Comparison.Differences) {
			if !d.Cleared && c.stillPair(d.Copies, p.copies) && p.shares(d.Column) {
				open := *d
				open.AfterDiscard = len(only[0])+len(only[1]) > 0
				all = xslices.AppendNew(all, open)
			}
		}
		if d, found := c.discardDifference(p); found {
			all = append(all, d)
		}
	}
	return all
}

// Evidence returns the windows of the newest differences. They stay in the catalog, and each rebuild hashes them
// again. So a difference does not end with a rebuild that has kept the bug, or with one of the other copy.
func (c *Comparison) Evidence() (all []WindowID) {
	for _, d := range c.Differences {
		if d.Window.Number != 0 && len(all) < evidenceMax {
			all = xslices.AppendNew(all, d.Window)
		}
	}
	return all
}

// addDifference records a difference or its end, unless the catalog knows as much already.
func (c *Catalog) addDifference(d Difference, t *Tally) {
	all := c.Comparison.Differences
	same := func(old *Difference) bool { return old.Column == d.Column && c.stillPair(old.Copies, d.Copies) }
	lacksRoom := len(all) == differencesMax && !d.At.After(all[len(all)-1].At)
	if old := xslices.Find(all, same); old == nil && (d.Cleared || lacksRoom) {
		return
	} else if old != nil && (old.Cleared == d.Cleared || d.At.Before(old.At)) {
		return
	}

	// Samples can also show a new bug, so only those count that the two services have brought along.
	d.Tolerated = slices.ContainsFunc(c.conflictsBetween(d.Copies), func(conflict Conflict) bool {
		return conflict.Column == d.Column && (conflict.Sort != OtherResult || slices.Contains(t.Known, d.Column))
	})

	all = slices.Insert(slices.DeleteFunc(all, same), 0, &d)
	c.Comparison.Differences = all[:min(len(all), differencesMax)]
	c.Comparison.Revision++
}

// conflictsBetween returns the conflicts of two services that concern a column.
func (c *Catalog) conflictsBetween(copies [2]Copy) []Conflict {
	return slices.DeleteFunc(c.conflictsOf(c.Entry(copies[0].Service).Builds...), func(conflict Conflict) bool {
		return conflict.Column == "" || copies[0].Service == copies[1].Service || !conflict.involves(copies[1].Service)
	})
}

// Record stores the result of a comparison of all rows, which began at a time. It says of each column whether it differs.
func (c *Catalog) Record(copies [2]Copy, differs map[string]bool, at time.Time) error {
	p := xslices.FindPointer(c.copyPairs(), func(p copyPair) bool { return samePair(p.copies, copies) })
	if p == nil {
		return fmt.Errorf("the log does not list %s and %s as copies that must agree: check --log, and start both", copies[0], copies[1])
	}

	for column, different := range differs {
		c.addDifference(Difference{Copies: p.copies, Column: column, At: at.UTC(), Cleared: !different}, c.tallyOf(*p))
	}
	return nil
}

// RecordComplete follows a [Catalog.Record] that has left out no row. The differences of the columns then tell all
// that a gap or unequal discards have done.
func (c *Catalog) RecordComplete(both [2]Discards, at time.Time) {
	for _, p := range c.copyPairs() {
		if !samePair(p.copies, [2]Copy{both[0].Copy, both[1].Copy}) {
			continue
		}

		t := c.tallyOf(p)
		c.Comparison.Tallies = xslices.AppendNew(c.Comparison.Tallies, t)
		c.Comparison.SetDiscards(both[0])
		c.Comparison.SetDiscards(both[1])

		t.Checked = at.UTC()
		t.CheckedDiscards = describeDiscards(c.Comparison.unequalDiscards(p))
		if !t.Gap.After(at) {
			t.Gap = time.Time{}
		}
		c.Comparison.Revision++
	}
}

// repairs reports whether a conflict is to be expected of a rebuild that ends a difference.
func (c *Catalog) repairs(b *Build, conflict Conflict) bool {
	// The wrong database may have been stopped, so its difference need not be open.
	current := func(of Copy) bool {
		return slices.ContainsFunc(c.Entry(of.Service).Builds, func(b *Build) bool { return b.Terms.Version == of.Version })
	}
	rebuilds := func(old Copy) bool { return old.Service == b.Service && old.Version < b.Terms.Version }
	isOther := func(other Copy) bool { return other.Service != b.Service && conflict.involves(other.Service) }

	var rebuilt, disputed bool
	for _, d := range c.Comparison.Differences {
		counts := !d.Cleared && !d.Tolerated && current(d.Copies[0]) && current(d.Copies[1])
		if counts && tableOf(d.Column) == tableOf(conflict.Column) { // not every wrong column may have shown yet
			own := slices.ContainsFunc(d.Copies[:], rebuilds)
			rebuilt = rebuilt || own
			disputed = disputed || !own && slices.ContainsFunc(d.Copies[:], isOther)
		}
	}

	// The old tables prove nothing. The samples of another service still do, unless it may have the same bug.
	ofOldTables := conflict.Kind == ""
	return conflict.Sort == OtherResult && rebuilt && (ofOldTables || disputed)
}

func tableOf(column string) string { return column[:max(0, strings.LastIndexByte(column, '.'))] }
