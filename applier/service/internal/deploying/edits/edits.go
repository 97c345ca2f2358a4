// Package edits turns what samples and a replay have found into findings: which function was edited, and
// what its author must do. It does no I/O.
package edits

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/samples"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/text/plural"
)

// Evidence is the comparison of a program with one version of the tables.
type Evidence struct {
	Program     *model.Program
	Fence       int  // of the program
	OwnVersion  int  // of the program
	Version     int  // of the tables
	NextVersion int  // the lowest number for new tables
	Rebuild     bool // the program builds tables of its own, while these tables serve

	Samples *samples.Report
	Replay  *replay.Result // nil in Open
	History *fence.History // may be nil if there is no replay, and no sample differs
}

// charge is what speaks against the functions of one kind.
type charge struct {
	facts   []string
	fences  []int    // under which the function differs
	rivals  []string // kinds that may be the edited ones instead
	certain bool     // a change by hand can't be the cause
}

func (c *charge) add(fence int, format string, args ...any) {
	c.fences = append(c.fences, fence)
	if fence == c.fences[0] { // the same facts for each further fence would hide the remedy
		c.facts = append(c.facts, fmt.Sprintf(format, args...))
	}
}

// Report adds the findings.
func (e *Evidence) Report(found *findings.List) {
	charges := e.charges()
	for _, k := range e.Program.Kinds {
		switch c := charges[k]; {
		case slices.Contains(e.Samples.Unstable, k) && !e.Rebuild:
			found.Add(findings.Warning, findings.Function, k.Name, fmt.Sprintf("the function of the kind %q is not deterministic, so a rebuild gives other rows, and an edit is not noticed: "+
				"let the decision put times and random values into the transaction, and raise Options.Fence", k.Name))
		case refusesField(found, k): // that refusal names the cause, and no Fence would help
		case len(c.facts) > 0:
			found.Refuse(findings.Function, k.Name, e.refusal(k, c))
		case e.Replay != nil && k.Write != nil && e.Replay.Of(k).Transactions == 0:
			found.Add(findings.Unchecked, findings.Function, k.Name, fmt.Sprintf("the function of the kind %q: the tables have no such transaction", k.Name))
		case e.Replay != nil && e.replacesFunction(k):
			found.Will(findings.Alter, findings.Function, k.Name, fmt.Sprintf("the kind %q gets its new function at the takeover, and earlier transactions get Before(%d, ...)", k.Name, e.Fence))
		}
	}
	if e.OwnVersion > e.Version {
		e.reportCorrected(found)
	}
	for _, edit := range e.Samples.Disputed {
		found.Add(findings.Warning, findings.Function, edit.Kind.Name, fmt.Sprintf("another build has applied transaction %s of the kind %q with another function, "+
			"so the tables differ from a rebuild: run plan for the remedy", edit.At, edit.Kind.Name))
	}
	if e.Replay != nil {
		for _, t := range e.Replay.Tables {
			e.reportTable(found, t)
		}
		e.reportAppliedVoid(found)
	}
}

// reportAppliedVoid names the cause of the rows that differ in tables with a void transaction.
func (e *Evidence) reportAppliedVoid(found *findings.List) {
	i := slices.IndexFunc(e.Replay.Tables, func(t *replay.Table) bool { return t.Result.Wrong() > 0 })
	replaced := e.Rebuild && e.nextFence() == e.Fence
	if len(e.Replay.AppliedVoids) == 0 || i < 0 || replaced {
		return
	}

	edit := findings.Edit{Fence: e.nextFence(), Version: e.NextVersion}
	if e.Rebuild {
		edit.Version = e.OwnVersion
	}
	table := e.Replay.Tables[i].Name
	err := fmt.Errorf("version %d has applied %s, and the table %s differs from a replay: use Fence: %d, Version: %d",
		e.Version, e.Replay.AppliedVoids, table, edit.Fence, edit.Version)
	found.Refuse(findings.Table, table, findings.WithEdit(err, edit))
}

// refusesField reports whether a field of a kind does not fit the log.
func refusesField(found *findings.List, k *model.Kind) bool {
	return slices.ContainsFunc(found.All, func(f findings.Finding) bool {
		return f.Level == findings.Refusal && f.Part == findings.Field && strings.HasPrefix(f.Name, k.Name+".")
	})
}

// replacesFunction reports whether a kind has a Before for a Fence that has not taken over yet.
func (e *Evidence) replacesFunction(k *model.Kind) bool {
	return e.Fence > e.History.Highest() && slices.ContainsFunc(k.Rules, func(r model.Rule) bool { return r.Before == e.Fence })
}

// reportCorrected names the kinds for which a new version gets other rows. That is the purpose of most new versions.
// But after a rollback it also happens to a program in which nobody has edited a function.
func (e *Evidence) reportCorrected(found *findings.List) {
	for _, k := range e.Program.Kinds {
		all := slices.DeleteFunc(slices.Clone(e.Samples.Corrected), func(edit samples.Edit) bool { return edit.Kind != k })
		i := slices.IndexFunc(all, func(edit samples.Edit) bool { return edit.Fence > e.Fence && e.withdrawn(edit.Fence) })
		switch {
		case i >= 0:
			err := fmt.Errorf("the new tables would differ from version %d, where a release that was rolled back has applied transaction %s of the kind %q with another function\n"+
				"  to keep the past: Fence: %d; %s\n  to correct the past: Fence: %[4]d, Version: %[6]d", e.Version, all[i].At, k.Name, e.nextFence(), keepWithdrawn(all[i].Fence), e.OwnVersion)
			found.Refuse(findings.Function, k.Name, e.withNextFence(err))
		case len(all) > 0:
			found.Add(findings.Change, findings.Function, k.Name, fmt.Sprintf("the past changes: transactions of the kind %q, such as %s, give other rows than in version %d", k.Name, all[0].At, e.Version))
		}
	}
}

// keepWithdrawn returns the edit that keeps the rows of a release which was rolled back.
func keepWithdrawn(fence int) string {
	return fmt.Sprintf("the release with Fence %d was rolled back, and its rows stay: put its function in Before(%d, ...), and the function before it in Before(%[1]d, ...)", fence, fence+1)
}

func (e *Evidence) charges() map[*model.Kind]*charge {
	all := map[*model.Kind]*charge{}
	for _, k := range e.Program.Kinds {
		all[k] = &charge{certain: slices.Contains(e.Samples.Unstable, k)}
	}
	for _, edit := range e.Samples.Edited {
		all[edit.Kind].certain = true
	}
	if e.Replay != nil {
		e.chargeCalls(all)
		e.chargeRows(all)
	}
	for _, edit := range e.Samples.Edited {
		switch c := all[edit.Kind]; {
		case slices.Contains(c.fences, edit.Fence):
		case e.Rebuild:
			c.add(edit.Fence, "names other rows for transaction %s, or has another of Insert, Update and Put", edit.At)
		default:
			c.add(edit.Fence, "applies transaction %s in another way than before", edit.At)
			c.rivals = xslices.AppendNew(c.rivals, edit.Earlier...)
		}
	}
	return all
}

// chargeCalls adds what the log alone proves.
func (e *Evidence) chargeCalls(all map[*model.Kind]*charge) {
	functions := slices.SortedFunc(maps.Keys(e.Replay.Calls), replay.Function.Compare)
	add := func(f replay.Function, verb string, count replay.Count) {
		if count.N > 0 {
			all[f.Kind].add(f.Fence, "%s %d of %s, first %s", verb, count.N, plural.Count(e.Replay.Of(f.Kind).Transactions, "transaction"), count.First)
			all[f.Kind].certain = true
		}
	}
	for _, f := range functions {
		add(f, "can't decode", e.Replay.Calls[f].Undecodable)
		if !e.Rebuild || f.Fence == e.Fence {
			add(f, "names other rows for", e.Replay.Calls[f].OtherKeys)
		}
	}
	// An unchanged function refuses a transaction if an edited function has not made its row.
	explained := slices.ContainsFunc(e.Program.Kinds, func(k *model.Kind) bool { return all[k].certain })
	for _, f := range functions {
		if !explained || all[f.Kind].certain {
			add(f, "refuses", e.Replay.Calls[f].Refused)
		}
	}
}

// lacksTransactions reports whether the replay could not decode some transactions, or has skipped a void one that
// the tables have. Then its rows prove nothing.
func (e *Evidence) lacksTransactions() bool {
	undecodable := slices.ContainsFunc(e.Program.Kinds, func(k *model.Kind) bool { return e.Replay.Of(k).Undecodable.N > 0 })
	return undecodable || len(e.Replay.AppliedVoids) > 0
}

// chargeRows adds the rows that differ.
func (e *Evidence) chargeRows(all map[*model.Kind]*charge) {
	if e.lacksTransactions() {
		return
	}

	for _, t := range e.Replay.Tables {
		suspects := t.Suspects(func(k *model.Kind) bool { return all[k].certain })
		for _, f := range suspects {
			c := all[f.Kind]
			wrong := t.Shares[f].Wrong
			c.add(f.Fence, "gives another result for %s of the table %s, first written by transaction %s", plural.Count(wrong.N, "row"), t.Name, wrong.First)
			for _, other := range suspects {
				if other.Kind != f.Kind && !c.certain {
					c.rivals = xslices.AppendNew(c.rivals, other.Kind.Name)
				}
			}
		}
	}
}

// nextFence returns the Fence that a release with an edited function needs.
func (e *Evidence) nextFence() int { return max(e.Fence, e.History.Highest()+1) }

func (e *Evidence) refusal(k *model.Kind, c *charge) error {
	facts := strings.Join(c.facts, "; it ")
	if fences := slices.Compact(slices.Sorted(slices.Values(c.fences))); len(fences) > 1 {
		facts += fmt.Sprintf(" (under Fence %d alone; it differs under %s)", c.fences[0], xslices.Join(fences, ", ", strconv.Itoa))
	}
	var lines []string
	switch {
	case e.Rebuild:
		lines = append(lines, fmt.Sprintf("the function of the kind %q disagrees with version %d, which serves: it %s", k.Name, e.Version, facts))
	case c.certain:
		lines = append(lines, fmt.Sprintf("the function or codec of the kind %q has changed: it %s", k.Name, facts))
	default:
		lines = append(lines, fmt.Sprintf("the function of the kind %q has changed, or rows were changed by hand: the function %s", k.Name, facts))
	}
	if len(c.rivals) > 0 {
		lines = append(lines, fmt.Sprintf("the edit may also be in a kind that has written the same rows: %s", xslices.Join(c.rivals, ", ", strconv.Quote)))
	}
	if e.Rebuild && e.Replay != nil && e.Replay.Failures[k] != nil {
		lines = append(lines, e.Replay.Failures[k].Error(), "if a column is too small for an old value, give it a larger type, such as type=text(500)")
	}
	remedies, needsFence := e.remedies(k, c)
	err := errors.New(strings.Join(slices.Concat(lines, remedies), "\n  "))
	if needsFence {
		return e.withNextFence(err)
	}
	return err
}

// withNextFence attaches the next Fence to a refusal, unless the program has that Fence already.
func (e *Evidence) withNextFence(reason error) error {
	if e.nextFence() == e.Fence {
		return reason
	}
	return findings.WithEdit(reason, findings.Edit{Fence: e.nextFence()})
}

func (e *Evidence) remedies(k *model.Kind, c *charge) (lines []string, needsFence bool) {
	next := e.nextFence()
	var refused int64
	if e.Replay != nil {
		if e.Replay.Of(k).Undecodable.N > 0 {
			return []string{"the log keeps its transactions: restore the codec or UnmarshalJSON, and give a new encoding a new kind"}, false
		}
		for _, calls := range e.Replay.Calls {
			refused += calls.Refused.N
		}
	}
	lenient := ""
	if refused > 0 {
		lenient = fmt.Sprintf("; the rebuild would refuse %s, so also give Before(%d, ...) a function that accepts every old transaction", plural.Count(refused, "transaction"), next)
	}
	if e.Rebuild {
		return []string{fmt.Sprintf("versions that disagree must not decide together: use Fence: %d%s", next, lenient)}, true
	}
	keep, needsFence := e.keepPast(k, c.fences)
	return []string{
		"to keep the past: " + keep,
		fmt.Sprintf("to correct the past: Fence: %d, Version: %d%s", next, e.NextVersion, lenient),
		"if the edited function has already served without a new Fence, only a new Version helps",
	}, needsFence
}

// keepPast returns the edit with which the program gives the rows that the tables have.
func (e *Evidence) keepPast(k *model.Kind, fences []int) (_ string, needsFence bool) {
	last := slices.Max(fences)
	// Only the next Fence after a rollback needs the withdrawn function. In other cases, the function was edited.
	followsRollback := e.History.Current().Number < last && last < e.Fence
	if followsRollback && !slices.ContainsFunc(fences, func(number int) bool { return !e.withdrawn(number) }) {
		return keepWithdrawn(last), false
	}
	if i := slices.IndexFunc(k.Rules, func(r model.Rule) bool { return last < r.Before }); i >= 0 {
		return fmt.Sprintf("Before(%d, ...) must have the function that has applied those transactions, unchanged; keep every earlier Before, too", k.Rules[i].Before), false
	}
	text := fmt.Sprintf("Fence: %d, and the old function in Before(%[1]d, ...)", e.nextFence())
	if last < e.History.Current().Number {
		text += fmt.Sprintf("; or, if the function was replaced at an earlier Fence, the old function in Before with that number, such as Before(%d, ...)", last+1)
	}
	return text, true
}

// withdrawn reports whether a release with these tables has raised the fence to a number, and was rolled back.
func (e *Evidence) withdrawn(number int) bool {
	entries := e.History.Entries
	for i, entry := range slices.Backward(entries) {
		if entry.Number == number {
			return entry.Version == e.Version && i+1 < len(entries) && entries[i+1].Number < number
		}
	}
	return false
}

// reportTable adds the differences that no function of the program explains.
func (e *Evidence) reportTable(found *findings.List, t *replay.Table) {
	rebuild := fmt.Sprintf("Version: %d builds the tables again", e.NextVersion)
	switch unexplained := len(t.Suspects(func(*model.Kind) bool { return false })) == 0; {
	case e.lacksTransactions():
	case t.ByHand > 0:
		found.Add(findings.Warning, findings.Table, t.Name, fmt.Sprintf("somebody has changed %s of the table %s by hand, and decisions read such rows: verify lists them, and %s",
			plural.Count(t.ByHand, "row"), t.Name, rebuild))
	case unexplained && t.Result.Wrong() > 0:
		err := fmt.Errorf("no function of the program writes %s of the table %s, so a function has changed, or rows were inserted by hand: %s",
			plural.Count(t.Result.Wrong(), "row"), t.Name, rebuild)
		found.Refuse(findings.Table, t.Name, findings.WithEdit(err, findings.Edit{Version: e.NextVersion}))
	}
	if n := t.Excused[replay.Withdrawn]; n > 0 {
		found.Add(findings.Warning, findings.Table, t.Name, fmt.Sprintf("the table %s keeps %s of a release with a higher Fence, and a rebuild would differ: "+
			"give your next release Fence: %d, that release's function in Before(%[3]d, ...), and this function in Before(%d, ...)", t.Name, plural.Count(n, "row"), e.nextFence(), e.Fence+1))
	}
	for _, entries := range t.Entries {
		name := entries.Index.String()
		reported := func(f findings.Finding) bool {
			byHand := f.Level == findings.Warning && t.Result.Wrong() > 0
			return (f.Level == findings.Refusal || byHand) && f.Part == findings.Index && f.Name == name
		}
		if entries.Missing == 0 && entries.Surplus == 0 || slices.ContainsFunc(found.All, reported) {
			continue
		}
		err := fmt.Errorf("the function of the index %s has changed: the database lacks %d of its entries, and has %d too many: give the index a new name, and use Fence: %d; if rows were changed by hand, %s",
			name, entries.Missing, entries.Surplus, e.nextFence(), rebuild)
		found.Refuse(findings.Index, name, e.withNextFence(err))
	}
}
