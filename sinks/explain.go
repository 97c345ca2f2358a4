package sinks

import (
	"fmt"
	"slices"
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

// ExplainedView says how a materialized view is kept up to date.
type ExplainedView struct {
	View    string           `json:"view"`
	Steps   []ExplainedStep  `json:"steps"`
	Indexes []ExplainedIndex `json:"indexes"` // those that Waltz adds, also to the sink's tables
	Read    string           `json:"read"`    // the SELECT that readers run
}

// ExplainedStep is a stored part of a materialized view.
type ExplainedStep struct {
	Table      string               `json:"table"`
	Method     string               `json:"method"`
	Cost       string               `json:"cost"`        // what the time of a batch grows with
	SharedWith []string             `json:"shared_with"` // other views
	Statements []ExplainedStatement `json:"statements"`
}

// ExplainedStatement is a statement of a step. Braces stand for the values of a batch.
type ExplainedStatement struct {
	When string `json:"when"`
	SQL  string `json:"sql"`
}

// ExplainedIndex is an index that a materialized view needs.
type ExplainedIndex struct {
	Name    string   `json:"name"`
	Table   string   `json:"table"`
	Columns []string `json:"columns"`
}

// ExplainMaterialized is like [Sink.Explain], for the materialized views.
func (s *Sink) ExplainMaterialized(partitions int) ([]ExplainedView, error) {
	l, err := s.source.planned(partitions)
	if err != nil || !s.spec.rules.Materializes() {
		return nil, err
	}
	plan, _ := l.Plan()
	var all []ExplainedView
	for _, v := range plan.Views {
		e := ExplainedView{View: v.Name, Read: v.Select, Indexes: []ExplainedIndex{}}
		for _, step := range plan.Steps {
			if !slices.Contains(step.Views, v.Name) {
				continue
			}
			out := ExplainedStep{Table: step.Name, Method: step.Method, Cost: step.Cost}
			out.SharedWith = slices.DeleteFunc(slices.Clone(step.Views), func(name string) bool { return name == v.Name })
			add := func(when string, sql fmt.Stringer) {
				if sql.String() != "" {
					out.Statements = append(out.Statements, ExplainedStatement{when, sql.String()})
				}
			}
			if step.Fill != "" {
				out.Statements = []ExplainedStatement{{"once", step.Fill}}
			}
			for _, f := range step.Feeds {
				add(map[bool]string{false: "before ", true: "after "}[f.After]+f.On+" is written", f.SQL)
			}
			for _, sql := range step.Merge {
				add("if it has changes", sql)
			}
			add("at the end of the batch", step.Clear)
			e.Steps = append(e.Steps, out)
		}
		for _, index := range plan.Indexes {
			if slices.Contains(index.Views, v.Name) {
				e.Indexes = append(e.Indexes, ExplainedIndex{index.Name, index.Table, index.Columns})
			}
		}
		all = append(all, e)
	}
	return all, nil
}

// String returns the explanation as text. The statements come last, because they are long.
func (e ExplainedView) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "materialized view %s\n", e.View)
	for i, s := range e.Steps {
		fmt.Fprintf(&b, "  step %d, %s: %s\n    its cost grows with %s\n", i+1, s.Table, s.Method, s.Cost)
		if len(s.SharedWith) > 0 {
			fmt.Fprintf(&b, "    it is shared with %s\n", strings.Join(s.SharedWith, ", "))
		}
	}
	for _, index := range e.Indexes {
		fmt.Fprintf(&b, "  index on %s (%s)\n", index.Table, strings.Join(index.Columns, ", "))
	}
	fmt.Fprintf(&b, "  readers run: %s\n", e.Read)
	for i, s := range e.Steps {
		for _, statement := range s.Statements {
			fmt.Fprintf(&b, "  step %d, %s:\n    %s\n", i+1, statement.When, statement.SQL)
		}
	}
	return b.String()
}
