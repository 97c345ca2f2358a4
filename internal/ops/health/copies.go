package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/text/shell"
)

// differenceFindings makes one finding for each pair of copies, because a missing row differs in all its columns.
func differenceFindings(differences []contract.Difference) []Finding {
	var joined []contract.Difference
	for _, d := range differences {
		same := func(other contract.Difference) bool {
			return other.Copies == d.Copies && other.Tolerated == d.Tolerated && other.Discarded == d.Discarded
		}
		if first := xslices.FindPointer(joined, same); first != nil {
			first.Column += ", " + d.Column
		} else {
			joined = append(joined, d)
		}
	}

	return xslices.Map(joined, func(d contract.Difference) Finding {
		level := Bad
		if d.Tolerated {
			level = Warn
		}
		text := fmt.Sprintf("The copies %s. Remedy: %s.", d.Text(), d.Remedy())
		return Finding{Level: level, About: "shared tables", Text: text, Command: compareCommand(d.Copies), Runbook: runbook.ServicesDisagree}
	})
}

// gapFindings names the copies whose first changes nobody has compared.
func gapFindings(tallies []contract.Tally) (all []Finding) {
	const text = "The copies %s and %s were not compared when they met, until %s, and rows have changed in that time. Compare their rows once, with waltz service compare."
	for _, t := range tallies {
		if !t.Gap.IsZero() {
			all = append(all, Finding{
				Level: Unknown, About: "shared tables", Text: fmt.Sprintf(text, t.Copies[0], t.Copies[1], t.Gap.Format(time.RFC3339)),
				Command: compareCommand(t.Copies), Runbook: runbook.ServicesDisagree,
			})
		}
	}
	return all
}

func compareCommand(copies [2]contract.Copy) string {
	const command = `waltz service compare %s %s --db "$FIRST_DB" --db "$SECOND_DB" ` + unknownLog
	return fmt.Sprintf(command, shell.Quote(copies[0].Service), shell.Quote(copies[1].Service))
}

// WithComparisons returns the findings, and a note on how much of each pair of copies was compared. Those notes are
// not in Findings, which scripts expect to be empty while all is well.
func (d Declarations) WithComparisons() []Finding {
	notes := xslices.Map(d.Comparisons, func(t contract.Tally) Finding {
		return Finding{Level: Note, About: "shared tables", Text: fmt.Sprintf("The copies %s and %s %s.", t.Copies[0], t.Copies[1], coverage(t)), inventory: true}
	})
	return append(notes, d.Findings...)
}

// coverage continues the words "The copies".
func coverage(t contract.Tally) string {
	text := "have not been compared yet"
	if !t.Last.IsZero() {
		text = "were last compared at " + t.Last.Format(time.RFC3339)
	}
	if total := t.Compared + t.Missed; total > 0 {
		text += fmt.Sprintf("; not compared: %d of the last %s with changes", t.Missed, counted(total, "window"))
	}
	if t.Checked.IsZero() {
		text += "; older rows need waltz service compare"
	}
	if t.Partial {
		text += "; never compared: own SQL, and Follow with several partitions"
	}
	return text
}

// forVerdict is like [Declarations.WithComparisons], but has at most one note on databases and their comparisons.
func (d Declarations) forVerdict() []Finding {
	all := d.WithComparisons()
	others := slices.DeleteFunc(slices.Clone(all), func(f Finding) bool { return f.inventory })
	if len(all)-len(others) <= 1 {
		return all
	}

	var sum contract.Tally
	for i, t := range d.Comparisons {
		if i == 0 || t.Checked.Before(sum.Checked) {
			sum.Checked = t.Checked
		}
		sum.Compared += t.Compared
		sum.Missed += t.Missed
		sum.Partial = sum.Partial || t.Partial
		if t.Last.After(sum.Last) {
			sum.Last = t.Last
		}
	}

	text := "No two databases have tables in common."
	if pairs := len(d.Comparisons); pairs > 0 {
		text = fmt.Sprintf("The copies, in %s, %s.", counted(pairs, "pair"), coverage(sum))
	}
	return append(others, Finding{Level: Note, About: "shared tables", Text: text + " waltz service list names each database."})
}
