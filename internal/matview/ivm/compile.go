package ivm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// compiler plans one view.
type compiler struct {
	*Catalog
	viewName   string
	trees      map[string]*sqltree.Select // by view
	steps      []*table
	sources    int // how many were planned
	problems   []Problem
	buildsJSON bool

	reliances    []Reliance
	columnTraits map[*column]traits

	paddedSums []*column // counters that may have zeros which their values don't have
	trims      bool      // the view would show those, so they are removed
}

// Compile plans the materialized views of a catalog. The plan lacks those with a problem that is no warning.
func Compile(catalog *Catalog) (plan *Plan, problems []Problem) {
	plan = &Plan{Format: Format, Compiler: 2, Reads: map[string][]string{}}
	trees := map[string]*sqltree.Select{}
	buildsJSON := false
	for i, v := range catalog.Views {
		if v.Materialized {
			c := &compiler{Catalog: catalog, viewName: v.Name, trees: trees}
			c.compile(plan, catalog.Views[:i+1])
			problems = union(problems, c.problems...)
			buildsJSON = buildsJSON || c.buildsJSON
		}
	}
	if buildsJSON && plan.corrects(*catalog) {
		plan.Compiler = Compiler
	}
	if catalog.Dialect == sqldialect.PostgreSQL {
		plan.dropCoveredIndexes()
	}
	return plan, problems
}

// corrects reports whether the plan of a catalog has steps that the second [Compiler] did not make.
func (p *Plan) corrects(catalog Catalog) bool {
	catalog.Uncorrected = true
	earlier, _ := Compile(&catalog)
	return slices.ContainsFunc(p.Steps, func(s *Step) bool { return earlier.Step(s.Name) == nil })
}

// refuse ends the planning of a view.
func refuse(at place, format string, args ...any) {
	panic(Problem{View: at.view, At: at.at, Text: fmt.Sprintf(format, args...)})
}

func (c *compiler) warn(at place, format string, args ...any) {
	c.problems = union(c.problems, Problem{View: at.view, At: at.at, Text: fmt.Sprintf(format, args...), Warning: true})
}

// warned reports whether there is a warning of costs for a place.
func (c *compiler) warned(at place) bool {
	return slices.ContainsFunc(c.problems, func(p Problem) bool { return p.View == at.view && p.At == at.at && !p.Differs })
}

// compile adds the last of some views to a plan.
func (c *compiler) compile(plan *Plan, views []Definition) {
	v := views[len(views)-1]
	defer func() {
		switch r := recover().(type) {
		case nil:
		case Problem:
			if r.View != v.Name && !slices.ContainsFunc(views, func(d Definition) bool { return d.Name == r.View && d.Materialized }) {
				r.Text = fmt.Sprintf("the materialized view %s reads this one: %s", v.Name, r.Text)
			}
			c.problems = []Problem{r}
		default:
			panic(r)
		}
	}()
	q := c.definition(place{}, views)
	if c.Dialect == sqldialect.PostgreSQL {
		c.checkZonesOfResult(q)
	}
	for i, name := range q.names {
		if name == "" {
			refuse(q.outs[i].place, "column %d needs a name: write AS and one behind it", i+1)
		}
		if slices.ContainsFunc(q.names[:i], func(other string) bool { return strings.EqualFold(other, name) }) {
			refuse(q.outs[i].place, "two columns have the name %s: give one of them another with AS", name)
		}
	}
	indexed := mapped(v.Indexes, func(names []string) []int {
		return mapped(names, func(name string) int {
			i := slices.IndexFunc(q.names, func(have string) bool { return strings.EqualFold(have, name) })
			if i < 0 {
				refuse(place{v.Name, -1}, "view %s has no column %q%s", v.Name, name, mistake.Suggestion(name, q.names))
			}
			return i
		})
	})
	// On MySQL, a reader only gets a warning, as from the plain SELECT.
	eager := c.Eager && c.Dialect != sqldialect.MySQL && slices.ContainsFunc(q.outs, c.risky)
	if eager || !c.readable(q) || slices.ContainsFunc(slices.Concat(indexed...), func(i int) bool { return q.outs[i].kind != sqltree.Column }) {
		q = c.stored(q)
	}
	if !c.trims && c.showsPadding(q.exprs()) {
		*c = compiler{Catalog: c.Catalog, viewName: c.viewName, trees: c.trees, trims: true}
		c.compile(plan, views)
		return
	}
	last := q.items[0].table
	c.optimize(last, q.exprs())
	c.flagSteps()
	for i := 0; i < len(c.steps); i++ { // that can add more
		c.settle(c.steps[i])
	}
	q = q.on(q.block, c.compared)
	w := &writer{compiler: c}
	if w.steps = inOrder(last, nil); len(w.steps) > stepsMax {
		refuse(q.place, "the view needs more than %d steps: make it simpler", stepsMax)
	}
	for _, t := range w.steps {
		c.seal(t)
	}
	steps := w.write()
	for _, columns := range indexed {
		outs := only(mapped(columns, func(i int) *expr { return q.outs[i] }), func(e *expr) bool { return e.column != nil })
		w.index(last, ordered(union(nil, mapped(outs, func(e *expr) *column { return e.column })...)))
	}
	plan.add(w.view(v.Name, q), steps, w.indexes, w.reads)
	plan.Reliances = append(plan.Reliances, c.reliances...)
	plan.Parents = union(plan.Parents, w.parentTables()...)
}

// parentTables returns the names of the sink's tables of which a row can have many join partners.
func (w *writer) parentTables() (names []string) {
	for _, t := range w.steps {
		for _, p := range t.parts {
			for _, it := range p.items {
				if it.table.form == base && len(w.fanOut(p.block, it)) > 0 {
					names = union(names, it.table.name)
				}
			}
		}
	}
	return names
}

// optimize rewrites the steps of a view so that they do less work. results are expressions over the
// last step. Afterwards, c.steps has only the steps that are needed.
func (c *compiler) optimize(last *table, results []*expr) {
	c.pushDown(inOrder(last, nil))
	c.prune(inOrder(last, nil), results)
	needed := inOrder(last, nil)
	c.steps = only(c.steps, func(t *table) bool { return slices.Contains(needed, t) })
	c.splitLeftJoins(needed, results)
	for _, t := range needed {
		c.sortByPrefix(t)
		if len(needed) <= stepsMax/4 { // the copies must not take a view past the limit
			c.narrow(t)
		}
	}
}

// readable reports whether readers can compute a query from a step, row by row. Times are computed by the
// sink, because the result can depend on a session's time zone.
func (c *compiler) readable(q *query) bool {
	timeless := func(e *expr) bool {
		return e.kind == sqltree.Column || !e.has(func(part *expr) bool {
			k := c.typeOf(part).kind
			return k == moment || k == unknown || part.kind == sqltree.Subquery || part.kind == timed || c.Functions[part.name].Digest != ""
		})
	}
	return len(q.items) == 1 && q.items[0].table.form != base && len(q.where) == 0 && every(q.exprs(), timeless)
}

// inOrder appends the steps that a table needs, each after those that it reads.
func inOrder(t *table, all []*table) []*table {
	if t.form == base || t.form == series || slices.Contains(all, t) {
		return all
	}
	for _, input := range t.inputs() {
		all = inOrder(input, all)
	}
	return append(all, t)
}

// add adds a view. It may share steps and indexes with others.
func (p *Plan) add(v *View, steps []*Step, indexes []*Index, reads map[string][]string) {
	p.Views = append(p.Views, v)
	for _, s := range steps {
		if p.Step(s.Name) == nil {
			p.Steps = append(p.Steps, s)
		}
		s = p.Step(s.Name)
		s.Views = union(s.Views, v.Name)
	}
	for _, index := range indexes {
		have := find(p.Indexes, func(other *Index) bool { return other.Name == index.Name })
		if have == nil {
			have, p.Indexes = index, append(p.Indexes, index)
		}
		have.Views = union(have.Views, v.Name)
	}
	for table, columns := range reads {
		p.Reads[table] = union(p.Reads[table], columns...)
	}
}
