package health

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/waltz-log/waltz/internal/text/runbook"
)

// Printed is the result of a status command.
type Printed struct {
	Verdict
	Strict bool `json:"-"` // risks count, too
}

// Err returns nil if the command succeeds.
func (p Printed) Err() error {
	if p.Well && p.Strict && len(p.Risks) > 0 {
		return fmt.Errorf("it works, but is not ready for production: %s", counted(len(p.Risks), "risk"))
	}
	return p.Verdict.Err()
}

func (p Printed) String() string {
	var parts strings.Builder
	table := tabwriter.NewWriter(&parts, 0, 0, 2, ' ', 0)
	for _, part := range p.Parts {
		fmt.Fprintf(table, "%s\t%s\t%s\n", part.Name, part.Level, part.Summary)
	}
	_ = table.Flush() // a builder never fails

	if p.Strict && len(p.Risks) > 0 {
		return parts.String() + Paragraphs(append(p.Findings(), p.Risks...)) + "\n"
	}

	text := parts.String() + Paragraphs(p.Findings()) + "\n"
	if len(p.Risks) > 0 {
		text += counted(len(p.Risks), "risk") + " for production: see --strict\n"
	}
	if p.Well {
		text += "all is well\n"
	}
	return text
}

// placeholder matches a variable in a finding's command that the reader may have to set.
var placeholder = regexp.MustCompile(`"\$\{?(DB|DB_V\d+|(DB|SOURCE)_OF_\w+|FIRST_DB|SECOND_DB|LOG|FILE)(:\?\})?"`)

// Paragraphs returns a paragraph for each cause. Only the first finding of a runbook has its address.
func Paragraphs(all []Finding) string {
	var text strings.Builder
	var shown []string
	for _, f := range all {
		if f.CausedBy != "" {
			if f.Runbook != runbook.Retrying && !f.Stands { // the rest is advice for other causes
				f.Text = strings.SplitAfter(f.Text, ". ")[0]
			}
			fmt.Fprintf(&text, "so: %s\n", f)
			if f.Stands && f.Command != "" {
				fmt.Fprintf(&text, "  %s\n", f.Command)
			}
			continue
		}

		fmt.Fprintf(&text, "\n%s: %s\n", f.Level, f.Paragraph())
		if f.Command != "" {
			fmt.Fprintf(&text, "  %s\n", f.Command)
		}
		if url := f.URL(); url != "" && !slices.Contains(shown, url) {
			shown = append(shown, url)
			fmt.Fprintf(&text, "runbook: %s\n", url)
		}
	}

	if placeholder.MatchString(text.String()) {
		text.WriteString(explainVariables(text.String()))
	}
	return text.String()
}

// explainVariables explains the variables that some commands have.
func explainVariables(commands string) string {
	text := "\nSet the variables in these commands first. An address is a variable if it is unknown, or may have a password."
	if strings.Contains(commands, `"$FILE"`) {
		text += " FILE is the sink's file."
	}
	if strings.Contains(commands, "${DB_OF_") {
		text += " DB_OF_NAME is the database of the sink with that name."
	}
	if strings.Contains(commands, "${SOURCE_OF_") {
		text += " SOURCE_OF_NAME is the database that the sink with that name captures."
	}
	if strings.Contains(commands, "${WHY") {
		text += " WHY is your reason."
	}
	return text + "\n"
}
