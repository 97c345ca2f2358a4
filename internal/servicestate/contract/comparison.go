package contract

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

// Comparison is the state of the running check that copies agree. Instances add their [Sums] to its windows, and
// whoever completes a window compares it. Sums of different transactions are never compared, so lag, crashes and
// restores can hide a difference, but can't invent one.
type Comparison struct {
	Windows     []*Window         `json:"windows,omitempty"` // the newest first
	Layouts     map[string]Layout `json:"layouts,omitempty"`
	Tallies     []*Tally          `json:"tallies,omitempty"`
	Differences []*Difference     `json:"differences,omitempty"` // the newest first
	Discards    []*Discards       `json:"discards,omitempty"`
	// Revision counts the changes of Differences and the comparisons of all rows, so that an instance can tell that some were lost.
	Revision int64 `json:"revision,omitempty"`
}

// Tally says how well two copies are being compared. It counts only windows in which a shared column has changed.
type Tally struct {
	Copies   [2]Copy   `json:"copies"`
	Last     time.Time `json:"last,omitzero"`  // the start of the last window that was compared
	Since    time.Time `json:"since,omitzero"` // when both copies began to serve
	Compared int       `json:"compared"`
	Missed   int       `json:"missed"`
	// Partial means that both have tables of own SQL or of Follow, which may not be compared.
	Partial bool `json:"partial,omitempty"`
	// Known has the columns that samples showed to differ when the two services met.
	Known []string `json:"known,omitempty"`

	// Met means that the copies had no predecessors that were compared, so neither had to hash before Since.
	Met bool `json:"met,omitempty"`
	// Gap is the end of the last window with changes that was missed when they met. A comparison of all rows clears it.
	Gap time.Time `json:"gap,omitzero"`
	// Checked is when all rows were last compared, and CheckedDiscards are the discards that were unequal then.
	Checked         time.Time `json:"checked,omitzero"`
	CheckedDiscards string    `json:"checked_discards,omitempty"`
}

const (
	sumsMax  = 16_000 // keeps the windows below 200 kB
	tallyMax = 1000   // both counts are halved there, so that they describe the recent past

	formerTalliesMax = 16 // a database that restarts continues its tally
)

// Window returns a window, or nil.
func (c *Comparison) Window(id WindowID) *Window {
	return xslices.Find(c.Windows, func(w *Window) bool { return w.WindowID == id })
}

// Add adds what an instance has applied to a copy, unless the window has it already.
func (c *Comparison) Add(to Copy, sums map[*Sums]WindowID, layouts map[string]Layout) {
	for more, id := range sums {
		c.Layouts = merged(c.Layouts, layouts)
		w := cmp.Or(c.Window(id), &Window{WindowID: id})
		c.Windows = xslices.AppendNew(c.Windows, w)
		s := cmp.Or(w.side(to), &Side{Copy: to})
		w.Sides = xslices.AppendNew(w.Sides, s)

		if !slices.Contains(s.Parts, more.Coverage) {
			s.Parts = append(s.Parts, more.Coverage)
			s.Add(more)
		}
	}
	slices.SortStableFunc(c.Windows, func(a, b *Window) int { return cmp.Compare(b.Number, a.Number) })
}

// Restore returns to an earlier state, if a failover has lost a difference.
func (c *Comparison) Restore(earlier *Comparison) {
	if c.Behind(earlier) {
		text, _ := json.Marshal(earlier) // its types can't fail
		*c = Comparison{}
		_ = json.Unmarshal(text, c)
	}
}

// Behind reports whether something of an earlier state was lost.
func (c *Comparison) Behind(earlier *Comparison) bool { return c.Revision < earlier.Revision }

// Compare compares the windows, records the differences, and removes the windows for which nobody waits.
func (c *Catalog) Compare(now time.Time) {
	pairs := c.copyPairs()
	tallies := xslices.Map(pairs, c.tallyOf)
	all := xslices.AppendNew(tallies, c.Comparison.Tallies...)
	c.Comparison.Tallies = all[:min(len(all), len(tallies)+formerTalliesMax)]
	if len(pairs) > 0 {
		c.Comparison.Revision = max(c.Comparison.Revision, 1)
	}

	// The oldest window goes first, so that a difference gets the time of its cause.
	size := sizeOf(c.Comparison.Windows...)
	for _, w := range slices.Backward(c.Comparison.Windows) {
		outcomes := xslices.Map(pairs, func(p copyPair) outcome { return w.compare(p, c.Comparison.Layouts) })
		waits := slices.ContainsFunc(outcomes, func(o outcome) bool { return o.waits })
		ends := !w.Counted && (!waits || w.Expired(now) || size > sumsMax)

		for i, o := range outcomes {
			for _, column := range o.different {
				c.addDifference(Difference{Copies: pairs[i].copies, Column: column, At: w.Start(), Window: w.WindowID}, tallies[i])
			}
			if ends {
				tallies[i].count(w, o)
			}
		}
		w.Counted = w.Counted || ends
		size -= sizeOf(w)
	}
	c.Comparison.keep(func(w *Window) bool { return !w.Counted })
}

// tallyOf returns the tally of two copies, or a new one.
func (c *Catalog) tallyOf(p copyPair) *Tally {
	all := c.Comparison.Tallies
	if t := xslices.Find(all, func(t *Tally) bool { return samePair(t.Copies, p.copies) }); t != nil {
		t.Copies = p.copies
		return t
	}

	sameServices := func(t *Tally) bool {
		return t.Copies[0].Service == p.copies[0].Service && t.Copies[1].Service == p.copies[1].Service
	}
	known := xslices.Map(distinct(c.conflictsBetween(p.copies)), func(c Conflict) string { return c.Column })
	if earlier := xslices.Find(all, sameServices); earlier != nil {
		known = earlier.Known
	}

	t := &Tally{Copies: p.copies, Since: time.Now().UTC(), Known: known, Met: true}
	if earlier := xslices.Find(all, func(t *Tally) bool { return matchPair(p.copies, t.Copies, Copy.succeeds) }); earlier != nil {
		t.Met = false
		t.Gap = earlier.Gap
		t.CheckedDiscards = earlier.CheckedDiscards
	}
	return t
}

// noteGap records a missed window if it is from the time in which a running copy had not yet noticed the new one.
func (t *Tally) noteGap(w *Window) {
	// The new copy can commit shortly before its tally exists, and the other notices it at its next renewal.
	end := w.Start().Add(WindowLength)
	atMeeting := t.Met && end.After(t.Since.Add(-WindowLength)) && w.Start().Before(t.Since.Add(RenewEvery+WindowLength))
	if atMeeting && end.After(t.Checked) && end.After(t.Gap) {
		t.Gap = end
	}
}

func (t *Tally) count(w *Window, o outcome) {
	if o.matters && !o.compared {
		t.noteGap(w)
	}
	if tooEarly := !o.compared && w.Start().Before(t.Since); tooEarly || !o.matters {
		return
	}
	if t.Compared+t.Missed >= tallyMax {
		t.Compared /= 2
		t.Missed /= 2
	}
	if !o.compared {
		t.Missed++
		return
	}

	t.Compared++
	if w.Start().After(t.Last) {
		t.Last = w.Start()
	}
}

// Tallies returns the tally of each pair of copies. A window that has waited for a minute counts as missed so far.
func (c *Catalog) Tallies(now time.Time) (all []Tally) {
	for _, p := range c.copyPairs() {
		t := *c.tallyOf(p)
		t.Partial = p.partial
		for _, w := range c.Comparison.Windows {
			o := w.compare(p, c.Comparison.Layouts)
			if onItsWay := o.waits && now.Sub(w.Start()) < time.Minute; !w.Counted && !onItsWay {
				t.count(w, o)
			}
		}
		all = append(all, t)
	}
	return all
}

// keep removes the windows that are neither wanted nor evidence, and their layouts.
func (c *Comparison) keep(wanted func(*Window) bool) {
	evidence := c.Evidence()
	c.Windows = slices.DeleteFunc(c.Windows, func(w *Window) bool { return !wanted(w) && !slices.Contains(evidence, w.WindowID) })

	var used []string
	for _, w := range c.Windows {
		for _, s := range w.Sides {
			used = xslices.AppendNew(used, s.Layouts...)
		}
	}
	maps.DeleteFunc(c.Layouts, func(name string, _ Layout) bool { return !slices.Contains(used, name) })
}

func sizeOf(windows ...*Window) (sums int) {
	const perSide = 3 // for its name and its coverage
	for _, w := range windows {
		for _, s := range w.Sides {
			sums += perSide + len(s.Columns) + len(s.Parts)
		}
	}
	return sums
}
