package sinks

import (
	"fmt"
	"slices"
	"strings"
)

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
