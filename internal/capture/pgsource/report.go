package pgsource

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
)

// Finding is something that is wrong with the set-up.
type Finding struct {
	Text   string             `json:"text"`
	SQL    []string           `json:"sql,omitempty"`    // that an administrator must run, without semicolons
	Table  *capture.TableName `json:"table,omitempty"`  // as a need names it, if the others can do without it
	Urgent bool               `json:"urgent,omitempty"` // the application's own writes fail
}

// String returns the text and the SQL in one line.
func (f Finding) String() string {
	if len(f.SQL) == 0 {
		return f.Text
	}
	return f.Text + "; an administrator must run: " + Script(f.SQL...)
}

// Script returns statements in one line, each with its semicolon.
func Script(statements ...string) string {
	return xslices.Join(statements, " ", func(sql string) string { return sql + ";" })
}

// Report is the result of a check.
type Report struct {
	Problems []Finding `json:"problems"`
	Warnings []Finding `json:"warnings"`
	Planned  []string  `json:"planned"` // the SQL that Publish would run itself
}

func newReport() *Report {
	return &Report{Problems: []Finding{}, Warnings: []Finding{}, Planned: []string{}}
}

func (r *Report) problem(text string, sql ...string) {
	r.Problems = append(r.Problems, Finding{Text: text, SQL: sql})
}

// SQL returns the statements that solve the problems, in order.
func (r *Report) SQL() []string {
	var statements []string
	for _, f := range r.Problems {
		statements = xslices.AppendNew(statements, f.SQL...)
	}
	return statements
}

// Err returns a *SetupError with the problems, or nil.
func (r *Report) Err() error {
	if len(r.Problems) == 0 {
		return nil
	}
	return &SetupError{Problems: r.Problems}
}

// SetupError says what an administrator must do.
type SetupError struct{ Problems []Finding }

func (e *SetupError) Error() string {
	lines := []string{"the source needs attention:"}
	for _, f := range e.Problems {
		if line := "  - " + f.Text; !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	report := Report{Problems: e.Problems}
	for i, sql := range report.SQL() {
		if i == 0 {
			lines = append(lines, "An administrator must run this in the source's database:")
		}
		lines = append(lines, "  "+sql+";")
	}
	return strings.Join(lines, "\n")
}
