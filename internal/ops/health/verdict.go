// Package health judges a log with all that follows it: views, reactions, capture and archive. The
// console's overview and waltz status show the same [Verdict].
//
// It only reads. A verdict is well only if every part that was given could be checked, and has no
// problem. A [Monitor] shares each check between its callers, and lets nobody wait for a slow database.
package health

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/text/plural"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

// Level says how serious something is.
type Level string

// The levels, from the least serious.
const (
	Absent  Level = "absent" // the part was not given, or the log has none
	OK      Level = "ok"
	Note    Level = "note"    // worth knowing, and no problem
	Risk    Level = "risk"    // it works, but is not ready for production; only in [Verdict.Risks]
	Unknown Level = "unknown" // it could not be checked
	Warn    Level = "warn"    // it works, but needs an operator
	Bad     Level = "bad"     // it does not work, or readers get wrong results
)

func (l Level) rank() int {
	return slices.Index([]Level{Absent, OK, Note, Risk, Unknown, Warn, Bad}, l)
}

// Problem reports whether the level keeps a verdict from being well.
func (l Level) Problem() bool { return l.rank() > Risk.rank() }

// Finding says what is wrong, and what to type.
type Finding struct {
	Level   Level  `json:"level"`
	About   string `json:"about,omitempty"`
	Text    string `json:"text"`
	Command string `json:"command,omitempty"` // quoted for a shell
	// Runbook is the page for the symptom. A problem without one gets that of its part.
	Runbook runbook.Page `json:"runbook,omitempty"`
	// CausedBy is the Text of the problem from which this one follows, or "".
	CausedBy string `json:"caused_by,omitempty"`
	// Stands means that the remedy of its cause does not end it, so it keeps its advice and its command.
	Stands bool `json:"stands,omitempty"`
	// Transaction is the one in the log that it is about, as PARTITION:ID, or "".
	Transaction string `json:"transaction,omitempty"`

	stage        stage
	afterSetback bool   // a setback of the log explains it, if there is one
	guide        string // the address of a page that comes before the runbook, or ""

	check string // the name for [Options.Skip], if the finding is that this check could not check

	inventory bool // it is a note that only describes copies, so the verdict folds all such notes into one
}

// URL returns the address at which the reader begins, or "".
func (f Finding) URL() string {
	if f.guide != "" || f.Runbook == "" {
		return f.guide
	}
	return f.Runbook.URL()
}

// MarshalJSON adds the address of the runbook.
func (f Finding) MarshalJSON() ([]byte, error) {
	type fields Finding
	return json.Marshal(struct {
		fields
		URL string `json:"runbook_url,omitempty"`
	}{fields(f), f.URL()})
}

// String returns the finding as one line, without its command.
func (f Finding) String() string { return f.withSubject(strings.Join(strings.Fields(f.Text), " ")) }

// Paragraph is like String, but keeps the lines of a statement or an excerpt. A bar marks them as quoted,
// so that none looks like the finding's command.
func (f Finding) Paragraph() string {
	return f.withSubject(strings.ReplaceAll(strings.TrimSpace(f.Text), "\n", "\n| "))
}

func (f Finding) withSubject(text string) string {
	if f.About == "" || strings.HasPrefix(text, f.About+" ") {
		return text
	}
	return f.About + ": " + text
}

// The names of the parts, in the order of [Verdict.Parts].
const (
	PartLog       = "log"
	PartViews     = "views"
	PartReactions = "reactions"
	PartCapture   = "capture"
	PartArchive   = "archive"
	PartServices  = "services"
	PartBackup    = "backup"
)

// runbookOf returns the page for the most common symptom of a part.
func runbookOf(part string) runbook.Page {
	return map[string]runbook.Page{
		PartLog:       runbook.LogUnavailable,
		PartViews:     runbook.ViewBehind,
		PartReactions: runbook.Reactions,
		PartCapture:   runbook.Capture,
		PartArchive:   runbook.ArchiveUnreachable,
		PartServices:  runbook.ServiceDown,
		PartBackup:    runbook.BackupBehind,
	}[part]
}

// Part is the verdict on one part.
type Part struct {
	Name     string    `json:"name"`
	Level    Level     `json:"level"` // never Note
	Summary  string    `json:"summary"`
	Findings []Finding `json:"findings"`        // the most serious first
	Needs    []string  `json:"needs,omitempty"` // if the part was not given: the flags of which it needs one

	risks []Finding
}

// Verdict says whether all is well.
type Verdict struct {
	Well  bool   `json:"well"`
	Level Level  `json:"level"` // OK, or that of the worst part
	Title string `json:"title"` // the same for people
	Parts []Part `json:"parts"`
	// Risks are the open items of the production checklist.
	Risks []Finding `json:"risks"`
	// Provisional means that a check is still under way, so asking again soon tells more.
	Provisional bool `json:"-"`
	// Log is the state that the part of the log was made from, or nil.
	Log *Log `json:"-"`
}

// Problems returns the number of findings that keep the verdict from being well, without their consequences.
func (v Verdict) Problems() (n int) {
	for _, f := range v.Findings() {
		if f.Level.Problem() && f.CausedBy == "" {
			n++
		}
	}
	return n
}

// Findings returns the findings of all parts for people: the most serious first, and causes before their
// consequences. Findings that differ only in their subject become one.
func (v Verdict) Findings() (all []Finding) {
	subjects := map[Finding][]string{}
	for _, p := range v.Parts {
		for _, f := range p.Findings {
			about := f.About
			f.About = ""
			if subjects[f] == nil {
				all = append(all, f)
			}
			if !slices.Contains(subjects[f], about) {
				subjects[f] = append(subjects[f], about)
			}
		}
	}
	for i, f := range all {
		all[i].About = strings.Join(subjects[f], "; ")
	}
	pages := runbook.All()
	place := func(f Finding) int {
		if f.stage == wentBack {
			return -1
		}
		return slices.Index(pages, f.Runbook)
	}
	slices.SortStableFunc(all, func(a, b Finding) int { return cmp.Or(b.weight()-a.weight(), place(a)-place(b)) })
	return belowCauses(all)
}

// Err sums up a verdict that is not well. Otherwise it returns nil.
func (v Verdict) Err() error {
	if v.Well {
		return nil
	}
	return fmt.Errorf("%s: %s", strings.ToLower(v.Title), counted(v.Problems(), "problem"))
}

// Filter returns the verdict on only some of the findings.
func (v Verdict) Filter(keep func(Finding) bool) Verdict {
	parts := slices.Clone(v.Parts)
	for i, p := range parts {
		all := slices.Concat(p.Findings, p.risks)
		kept := slices.DeleteFunc(all, func(f Finding) bool { return !keep(f) })
		if len(kept) == len(all) {
			continue
		}
		parts[i] = newPart(p.Name, p.Summary, kept)
		if p.Level == Absent {
			parts[i].Level = Absent
		}
	}
	return newVerdict(parts...)
}

// newPart returns a part with the level of its findings. Risks are kept apart, for the verdict.
func newPart(name, summary string, findings []Finding) Part {
	p := Part{Name: name, Level: OK, Summary: summary, Findings: []Finding{}}
	for _, f := range findings {
		if f.Level == Risk {
			p.risks = append(p.risks, f)
			continue
		}
		if f.Level.Problem() {
			f.Runbook = cmp.Or(f.Runbook, runbookOf(name))
		}
		p.Findings = append(p.Findings, f)
	}
	slices.SortStableFunc(p.Findings, func(a, b Finding) int { return b.Level.rank() - a.Level.rank() })
	if len(p.Findings) > 0 && p.Findings[0].Level.Problem() {
		p.Level = p.Findings[0].Level
	}
	return p
}

func absentPart(name, why string) Part {
	return Part{Name: name, Level: Absent, Summary: why, Findings: []Finding{}}
}

func notGiven(name string, flags ...string) Part {
	p := absentPart(name, "not given ("+strings.Join(flags, ", ")+")")
	p.Needs = flags
	if name == PartLog || name == PartViews { // every deployment has these
		p.risks = []Finding{{Level: Risk, About: name, Text: "This part was not checked. Add " + strings.Join(flags, " or ") + "."}}
	}
	return p
}

func newVerdict(parts ...Part) Verdict {
	linkCauses(parts)
	v := Verdict{Level: OK, Parts: parts, Risks: []Finding{}}
	for _, p := range parts {
		v.Risks = append(v.Risks, p.risks...)
		if p.Level.rank() > v.Level.rank() {
			v.Level = p.Level
		}
	}
	v.Well = v.Level == OK
	v.Title = map[Level]string{OK: "All is well", Unknown: "Not everything could be checked", Warn: "Something needs attention", Bad: "Something is broken"}[v.Level]
	return v
}

// within returns findings with their context in About.
func within(context string, findings []Finding) []Finding {
	all := slices.Clone(findings)
	for i := range all {
		all[i].About = strings.TrimSuffix(context+", "+all[i].About, ", ")
	}
	return all
}

func counted[N int | int64](n N, thing string) string { return plural.Count(n, thing) }

// roughly writes a duration for people.
func roughly(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return counted(int(d.Seconds()), "second")
	case d < 2*time.Hour:
		return counted(int(d.Minutes()), "minute")
	case d < 48*time.Hour:
		return counted(int(d.Hours()), "hour")
	}
	return counted(int(d.Hours()/24), "day")
}

// textMax limits a text from a database.
const textMax = 2000

// Shortened cuts a text from a database to a length that a page can show.
func Shortened(text string) string {
	if short := fmt.Sprintf("%.*s", textMax, text); len(short) < len(text) {
		return short + "…"
	}
	return text
}
