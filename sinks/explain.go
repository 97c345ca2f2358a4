package sinks

import (
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// Explanation says how a table is kept up to date.
type Explanation struct {
	Table      string            `json:"table"`
	Partitions string            `json:"partitions"` // how the partitions of the log share the rows
	Columns    []ExplainedColumn `json:"columns"`
	Rules      []ExplainedRule   `json:"rules"`
	Write      string            `json:"write"`             // how the rows of a batch are written
	Mirrors    string            `json:"mirrors,omitempty"` // the table of a captured database
}

// ExplainedColumn has everything about a column, also what the file leaves out.
type ExplainedColumn struct {
	Name    string `json:"name"`
	Type    string `json:"type"` // with ? if it may be null
	Change  string `json:"change"`
	Default string `json:"default,omitempty"`
}

// ExplainedRule says when a rule matches and what it does.
type ExplainedRule struct {
	Name     string `json:"name"`
	When     string `json:"when"`
	Does     string `json:"does"`
	ReadsRow bool   `json:"reads_row"` // rows are read before they are changed, which takes longer
}

// Explain says how the tables are kept up to date in the sink's database. partitions is the number
// of partitions of the log.
func (s *Sink) Explain(partitions int) ([]Explanation, error) {
	l, err := s.source.planned(partitions)
	if err != nil {
		return nil, err
	}
	var all []Explanation
	for _, v := range s.spec.rules.Views {
		e := Explanation{Table: v.Table, Partitions: spread(l, v), Write: l.Explain(), Mirrors: s.source.mirrored(v.Table)}
		for i, c := range v.Columns {
			column := ExplainedColumn{Name: c.Name, Type: c.Type.String(), Change: c.Role.String()}
			if c.Default != nil && i >= v.Keys {
				column.Default = c.Default.Format(&c.Type)
			}
			e.Columns = append(e.Columns, column)
		}
		for _, r := range v.Rules {
			when, does := r.Describe()
			e.Rules = append(e.Rules, ExplainedRule{r.Name, when, does, r.ReadsRow()})
		}
		for _, step := range s.spec.rules.MirrorSteps(v) {
			e.Rules = append(e.Rules, ExplainedRule(step))
		}
		all = append(all, e)
	}
	return all, nil
}

func spread(l tables.Layout, v *rules.View) string {
	if l.Partitions == 1 {
		return "one, which writes all rows"
	}
	switch v.Spread {
	case rules.Split:
		return fmt.Sprintf("split: each partition has its own rows in %s, and readers of %s see their sums", l.Table(v), v.Table)
	case rules.Shared:
		return "shared: all partitions change the same rows, in the order of their keys"
	}
	return "exclusive: a row belongs to the partition that made it, and a change from another one is an error"
}

// String returns the explanation as text.
func (e Explanation) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "table %s\n", e.Table)
	if e.Mirrors != "" {
		fmt.Fprintf(&b, "  mirror of: %s\n", e.Mirrors)
	}
	fmt.Fprintf(&b, "  partitions: %s\n  writing: %s\n", e.Partitions, e.Write)
	for _, c := range e.Columns {
		fmt.Fprintf(&b, "  column %s %s, %s", c.Name, c.Type, c.Change)
		if c.Default != "" {
			fmt.Fprintf(&b, ", default %s", c.Default)
		}
		b.WriteByte('\n')
	}
	for _, r := range e.Rules {
		fmt.Fprintf(&b, "  rule %s: when %s, %s", r.Name, r.When, r.Does)
		if r.ReadsRow {
			b.WriteString("; reads the rows first")
		}
		b.WriteByte('\n')
	}
	return b.String()
}
