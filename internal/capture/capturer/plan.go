package capturer

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
)

// causes are reasons for new copies that the catalog does not show.
type causes struct {
	all       string                       // why all tables get new IDs
	broken    map[int64]string             // why the table with an ID gets a new one
	asked     map[capture.TableName]string // why a table is copied again
	truncated []uint32                     // the OIDs of partitions
	// busy says that changes with the old columns will follow the manifest. A further column then needs a new ID.
	busy     bool
	released capture.LSN // the position of the log
}

// plan returns the manifest that follows another. wanted has the numbers of the columns to capture. The new
// copies are those above was.Counter, and still lack After and From.
func plan(was *capture.Manifest, state *pgsource.State, wanted map[capture.TableName][]int, why causes) *capture.Manifest {
	m := *was
	m.Database = state.Database
	m.Objects = state.Objects
	m.Tables = slices.Clone(state.Tables)
	for i := range m.Tables {
		t := &m.Tables[i]
		t.Columns = slices.Clone(t.Columns)
		estimate := t.Copy.Estimate
		t.Copy = capture.Copy{}
		columns := wanted[t.TableName]
		if columns == nil {
			continue
		}
		renamed := func(old capture.Table) bool {
			successor := state.Find(old.TableName)
			return old.Identity.OID == t.Identity.OID && (successor == nil || successor.Identity.View)
		}
		old := cmp.Or(xslices.FindPointer(was.Tables, renamed), was.Find(t.TableName))
		old = rekeyed(&m, old, t, columns, why)
		reason, keep := decide(old, t, columns, why)
		if keep {
			var broken string
			t.Repairs, broken = pgsource.Repairs(old, t, why.truncated)
			reason = cmp.Or(broken, reason)
			keep = broken == ""
		}
		if keep {
			t.ID = old.ID
			t.Copy = old.Copy
			t.Rekeyed = old.Rekeyed
			t.KeepNames(old)
			t.Identity.KeepTypes(&old.Identity)
		}
		if reason != "" {
			m.Counter++
			t.ID = cmp.Or(t.ID, m.Counter)
			t.Copy = capture.Copy{Number: m.Counter, Reason: reason, Estimate: estimate}
		}
		for _, number := range columns {
			t.Numbered(number).Since = t.Copy.Number
			if keep && captured(old, number) {
				t.Numbered(number).Since = old.Numbered(number).Since
			}
		}
	}
	return &m
}

// rekeyed returns an old table under its present key and a new ID, if that change alone would cause a copy.
// Otherwise it returns the old table.
func rekeyed(m *capture.Manifest, old, now *capture.Table, columns []int, why causes) *capture.Table {
	if old == nil || !old.Copy.Ready || old.Repairs != nil || !sendsOldRows(m.Database.Version) || !pgsource.CanRekey(old, now) {
		return old
	}
	t := *old
	t.Key = now.Key
	if reason, _ := decide(&t, now, columns, why); reason != "" {
		return old
	}
	m.Counter++
	t.ID = m.Counter
	t.Rekeyed = capture.Rekeyed{Table: old.ID, LSN: why.released}
	t.Copy.After = capture.BeforeLog
	t.Copy.Reason = "" // sinks would report a copy
	return &t
}

// decide returns why a table needs a new copy, or "", and whether it keeps its ID.
func decide(old, now *capture.Table, columns []int, why causes) (reason string, keep bool) {
	switch {
	case old == nil:
		return "it is the first copy", false
	case old.ID == 0:
		return "it was not being captured", false
	}
	var kept []int
	for _, number := range columns {
		if captured(old, number) {
			kept = append(kept, number)
		} else {
			reason = fmt.Sprintf("a view needs column %q", now.Numbered(number).Name)
		}
	}
	if broken := cmp.Or(why.all, pgsource.Changed(old, now, kept), why.broken[old.ID]); broken != "" {
		return broken, false
	}
	if reason != "" && why.busy {
		return reason, false
	}
	reason = cmp.Or(reason, why.asked[now.TableName])
	// Only the newest copy has a From, so it must not replace one that still has an effect.
	settling := !old.Copy.Ready && old.Copy.Rows == 0 &&
		slices.ContainsFunc(old.Columns, func(c capture.Column) bool { return c.Since == old.Copy.Number })
	return reason, reason == "" || !settling
}

func captured(t *capture.Table, column int) bool {
	c := t.Numbered(column)
	return c != nil && c.Since > 0
}

// unfinished reports whether a table is captured, and its copy is not ready.
func unfinished(t *capture.Table) bool { return t.ID != 0 && !t.Copy.Ready }

// firstCopy reports whether a table's copy is the first one under its ID.
func firstCopy(t *capture.Table) bool { return t.Copy.Number == t.ID }

// resolve returns the numbers of the columns that can be captured for some needs, and why the others can't.
func resolve(state *pgsource.State, needs []capture.Need) (wanted map[capture.TableName][]int, problems []string) {
	wanted = map[capture.TableName][]int{}
	for _, need := range needs {
		problems = append(problems, state.Unmet(need))
		t := state.Find(need.Table)
		if t == nil || state.Unmet(capture.Need{Table: need.Table}) != "" {
			continue
		}
		if t.Identity.Membership == 0 {
			problems = append(problems, fmt.Sprintf("the publication does not send all changes of table %q: run waltz source check", t.TableName))
			continue
		}
		columns := slices.Concat(wanted[t.TableName], t.Key)
		for _, name := range need.Columns {
			if c := t.Column(name); c != nil && state.Unmet(capture.Need{Table: need.Table, Columns: []string{name}}) == "" {
				columns = append(columns, c.Number)
			}
		}
		slices.Sort(columns)
		wanted[t.TableName] = slices.Compact(columns)
	}
	return wanted, problems
}

// needsOf returns what a manifest captures.
func needsOf(m *capture.Manifest) (needs []capture.Need) {
	for _, t := range m.Tables {
		need := capture.Need{Table: t.TableName}
		for _, c := range t.Columns {
			if c.Since > 0 {
				need.Columns = append(need.Columns, c.Name)
			}
		}
		if t.ID != 0 {
			needs = append(needs, need)
		}
	}
	return needs
}

// lines joins the texts that are not empty, each once.
func lines(texts ...string) string {
	var all []string
	for _, text := range texts {
		if text != "" && !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	return strings.Join(all, "\n")
}
