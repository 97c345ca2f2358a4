package service

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/preflight"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/text/shell"
)

// String returns the plan for a terminal. Its last line says what to do.
func (p *DeployPlan) String() string {
	var out strings.Builder
	fmt.Fprintf(&out, "%s: Version %d, Fence %d\n", p.Service, p.Version, p.Fence)
	if len(p.Databases) > 0 {
		fmt.Fprintf(&out, "\ndatabases:\n  - %s\n", strings.Join(p.Databases, "\n  - "))
	}
	if p.Accepted {
		p.writeAccepted(&out)
	} else {
		p.writeRefused(&out)
	}
	return strings.Map(func(r rune) rune {
		if r != '\n' && r != '\t' && !unicode.IsGraphic(r) { // names and keys come from the log and the database
			return unicode.ReplacementChar
		}
		return r
	}, out.String())
}

func (p *DeployPlan) writeAccepted(out *strings.Builder) {
	switch {
	case p.writeList(out, "changes", findings.Change):
	case p.OldInstances.Fate == preflight.FateFenced:
		out.WriteString("\nchanges: the fence moves\n")
	default:
		out.WriteString("\nchanges: none found\n")
	}
	p.writeList(out, "warnings", findings.Warning)
	p.writeList(out, "not checked", findings.Unchecked)
	out.WriteString("\n")
	if p.Migrate {
		out.WriteString("migrate:       first, as the owner, if the service's user may not change tables\n")
	}
	fmt.Fprintf(out, "old instances: %s\n", p.OldInstances.text())
	if p.Rollback.Way != preflight.OutlookNone {
		fmt.Fprintf(out, "rollback:      %s\n", strings.Join(p.Rollback.lines(), "\n               "))
	}
	out.WriteString("\nOK: start this build.\n")
}

func (p *DeployPlan) writeRefused(out *strings.Builder) {
	p.writeList(out, "warnings", findings.Warning)
	p.writeList(out, "refused", findings.Refusal)
	var edits []string
	if p.Edit.Version > 0 {
		edits = append(edits, fmt.Sprint("Version: ", p.Edit.Version))
	}
	if p.Edit.Fence > 0 {
		edits = append(edits, fmt.Sprint("Fence: ", p.Edit.Fence))
	}
	if len(edits) > 0 {
		fmt.Fprintf(out, "\nset in the options: %s\n", strings.Join(edits, ", "))
		if slices.ContainsFunc(p.Findings, needsMoreThanOptions) {
			out.WriteString("that alone may not be enough: also choose a remedy for each refusal above\n")
		}
	}
	out.WriteString("\nNOT OK: make these edits, and run the plan again.\n")
}

// needsMoreThanOptions reports whether a finding is a refusal that its edit does not end. For an edited function,
// the author must also choose between a new Version and [Before].
func needsMoreThanOptions(f Finding) bool {
	return f.Level == string(findings.Refusal) && (f.Edit == Edit{} || f.Part == string(findings.Function) && f.Edit.Version == 0)
}

// writeList writes the findings of a level, with a line for each alternative remedy. It reports whether there are any.
func (p *DeployPlan) writeList(out *strings.Builder, title string, level findings.Level) (written bool) {
	indent := strings.NewReplacer("\n", "\n    ", "; or", "\n    or", "; if ", "\n    if ", "; to ", "\n    to ")
	for _, f := range p.Findings {
		if f.Level != string(level) {
			continue
		}
		if !written {
			fmt.Fprintf(out, "\n%s:\n", title)
		}
		written = true
		fmt.Fprintf(out, "  - %s\n", indent.Replace(f.Text))
	}
	return written
}

func (o OldInstances) text() string {
	switch o.Fate {
	case preflight.FateFirstUse:
		return "stop at the first use of " + strings.Join(o.FirstUse, " or ")
	case preflight.FateFenced:
		return "stop deciding when the first new instance is ready"
	}
	return o.Fate
}

func (r Rollback) lines() []string {
	lines := []string{r.Way}
	switch r.Way {
	case preflight.WayRestart:
		lines = []string{"stop this build, and start the old build"}
	case preflight.WayCommand:
		lines = []string{strings.Join(xslices.Map(r.Command, shell.Quote), " "), "then start the old build"}
	}
	if len(r.Until) > 0 {
		lines = append(lines, "only until the first use of "+strings.Join(r.Until, " or "))
	}
	if r.Reason != "" {
		lines = append(lines, r.Reason)
	}
	return lines
}
