// Package findings collects what the checks of a release have found. Open fails with the refusals and logs the
// warnings, and a plan prints everything. So both give the same verdict.
package findings

import (
	"errors"
)

// Level says what a finding means for the release.
type Level string

// The levels.
const (
	Change    Level = "change"    // the release will do this
	Warning   Level = "warning"   // the release starts all the same
	Refusal   Level = "refusal"   // the release does not start
	Unchecked Level = "unchecked" // a mistake here would not be noticed
)

// Part is the type of thing that a finding is about.
type Part string

// The parts.
const (
	Service  Part = "service"
	Table    Part = "table"
	Column   Part = "column"
	Field    Part = "field"
	Index    Part = "index"
	Report   Part = "report"
	Reaction Part = "reaction"
	Kind     Part = "kind"
	Function Part = "function"
	Route    Part = "route"
	Fence    Part = "fence"
)

// Action says what a change does to a part.
type Action string

// The actions.
const (
	Create Action = "create"
	Fill   Action = "fill" // from the existing rows, or from the log
	Alter  Action = "alter"
	Drop   Action = "drop"
)

// Finding is one result of a check.
type Finding struct {
	Level  Level
	Part   Part
	Name   string // of the table, index and so on
	Text   string // is clear without Part and Name. For a refusal or a warning, it ends with the remedy
	Action Action // of a change
	Edit   Edit   // of a refusal

	err error // of a refusal
}

// List collects the findings of one release. It is not safe for concurrent use.
type List struct {
	All []Finding
}

// Add records a finding that is no refusal.
func (l *List) Add(level Level, part Part, name, text string) {
	l.All = append(l.All, Finding{Level: level, Part: part, Name: name, Text: text})
}

// Will records a change.
func (l *List) Will(action Action, part Part, name, text string) {
	l.All = append(l.All, Finding{Level: Change, Action: action, Part: part, Name: name, Text: text})
}

// Refuse records why the release must not start.
func (l *List) Refuse(part Part, name string, reason error) {
	l.All = append(l.All, Finding{Level: Refusal, Part: part, Name: name, Text: reason.Error(), Edit: editOf(reason), err: reason})
}

// Err joins the refusals. It is nil if the release may start.
func (l *List) Err() error {
	var reasons []error
	for _, f := range l.All {
		reasons = append(reasons, f.err)
	}
	return errors.Join(reasons...)
}
