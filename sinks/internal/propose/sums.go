package propose

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// choicesMax is how many things, and how many measures, of one record are tried.
const choicesMax = 4

// place is where a kind's data has records: at a path of fields, or in the list there.
type place struct {
	kind   *kind
	path   []string
	list   bool
	change bool // the path ends with the state of a row after a change
	record *record
}

// places returns the places in a record and below it.
func (p place) places() []place {
	all := []place{p}
	for _, f := range p.record.fields {
		inner := place{kind: p.kind, path: slices.Concat(p.path, []string{f.name}), record: f.record}
		switch {
		case f.isListOfRecords():
			inner.list, inner.record = true, f.elem.record
			all = append(all, inner)
		case f.kind() != schema.Record:
		case p.record.isChange() && (f.name == "before" || f.name == "after"):
			if inner.change = true; f.name == "after" {
				all = append(all, inner)
			}
		default:
			all = append(all, inner.places()...)
		}
	}
	return all
}

// before returns the path of the state before a change.
func (p place) before() []string { return slices.Concat(p.path[:len(p.path)-1], []string{"before"}) }

// values returns the records that an event has in the place.
func (p place) values(e event) (all []*value) {
	if v := e.data.at(p.path...); v != nil && p.list {
		return v.items
	} else if v != nil {
		all = append(all, v)
	}
	if p.change {
		if v := e.data.at(p.before()...); v != nil {
			all = append(all, v)
		}
	}
	return all
}

// sum is a table that could be proposed: the sum of a measure for each thing.
type sum struct {
	thing, measure *shape
	places         []place // one for each kind
	rows           []*value
	events         []event // those with the rows

	side, plus string // the field that gives the sign, and its text for plus
}

// bestSums proposes the sum that says most about the data, if there is one.
func bestSums(kinds []*kind) (table, bool) {
	var all []*sum
	for _, k := range kinds {
		for _, p := range (place{kind: k, record: k.data.record}).places() {
			all = addSums(all, p)
		}
	}
	if len(all) == 0 {
		return table{}, false
	}
	for _, s := range all {
		s.findSide()
	}
	return slices.MinFunc(all, func(a, b *sum) int { return slices.Compare(a.order(), b.order()) }).table(), true
}

// order returns numbers that are lower for a better sum.
func (s *sum) order() []int {
	signed := 1
	if s.side != "" {
		signed = 0
	}
	return []int{signed, rank(measures, s.measure.words), rank(things, s.thing.words), -len(s.rows)}
}

// addSums adds the sums of a place. Kinds that have the same fields in the same place share a sum.
func addSums(all []*sum, p place) []*sum {
	for _, thing := range choices(p.record, func(f *shape) int {
		hasNullGroup := !p.list || !p.record.optional(f) || f.kind() == schema.Text // see rule
		return rankIf(f.canBeKey() && hasNullGroup, rank(things, f.words))
	}) {
		for _, measure := range choices(p.record, func(f *shape) int {
			return rankIf(f != thing && f.canBeSummed() && !identifiers.MatchString(f.words), rank(measures, f.words))
		}) {
			s := &sum{thing: thing, measure: measure, places: []place{p}}
			if s.findRows(); len(s.rows) == 0 {
				continue
			}
			if i := slices.IndexFunc(all, s.like); i >= 0 {
				all[i].places, all[i].rows, all[i].events = append(all[i].places, p), append(all[i].rows, s.rows...), append(all[i].events, s.events...)
			} else {
				all = append(all, s)
			}
		}
	}
	return all
}

func rankIf(fits bool, rank int) int {
	if !fits {
		return -1
	}
	return rank
}

// choices returns the best fields of a record. Those with the rank -1 are left out.
func choices(r *record, rank func(*shape) int) []*shape {
	all := slices.DeleteFunc(slices.Clone(r.fields), func(f *shape) bool { return rank(f) < 0 })
	slices.SortStableFunc(all, func(a, b *shape) int { return rank(a) - rank(b) })
	return all[:min(len(all), choicesMax)]
}

func (s *sum) findRows() {
	for _, e := range s.places[0].kind.events {
		before := len(s.rows)
		for _, v := range s.places[0].values(e) {
			if v.at(s.thing.name) != nil && v.at(s.measure.name) != nil {
				s.rows = append(s.rows, v)
			}
		}
		if len(s.rows) > before {
			s.events = append(s.events, e)
		}
	}
}

func (s *sum) like(other *sum) bool {
	a, b := s.places[0], other.places[0]
	return s.thing.name == other.thing.name && s.thing.kind() == other.thing.kind() && s.measure.name == other.measure.name &&
		slices.Equal(a.path, b.path) && a.list == b.list && a.change == b.change
}

// isText reports whether the rows of all kinds have a further field with texts that can be in a key.
func (s *sum) isText(field string) bool {
	return field != s.thing.name && field != s.measure.name && !slices.ContainsFunc(s.places, func(p place) bool {
		f := p.record.byName[field]
		return f == nil || f.kind() != schema.Text || !f.canBeKey()
	})
}

// findSide looks for a field that says whether the measure is added or taken away.
func (s *sum) findSide() {
	for _, f := range s.places[0].record.fields {
		if len(f.texts) > 2 || !s.isText(f.name) || slices.ContainsFunc(s.rows, func(v *value) bool { return v.at(f.name) == nil }) {
			continue
		}
		texts := map[string]bool{}
		for _, p := range s.places {
			maps.Copy(texts, p.record.byName[f.name].texts)
		}
		if plus, is := plusOf(slices.Collect(maps.Keys(texts))); is {
			s.side, s.plus = f.name, plus
			return
		}
	}
}

// apart returns further fields of the rows for the key. Amounts of different currencies are never
// added up, and neither are those of sides whose signs are not known.
func (s *sum) apart() (fields []string) {
	for _, is := range []func(words string) bool{
		func(words string) bool { return strings.Contains(words, "currency") },
		func(words string) bool { return s.side == "" && sides.MatchString(words) },
	} {
		all := s.places[0].record.fields
		if i := slices.IndexFunc(all, func(f *shape) bool { return is(f.words) && f.name != s.side && s.isText(f.name) }); i >= 0 {
			fields = append(fields, all[i].name)
		}
	}
	return fields
}

// eventType returns a field of the data that says what has happened, or "". Like kinds, its values
// are kept apart, because one can mean that something comes, and another one that it goes.
func (s *sum) eventType(kinds []*kind) string {
	for _, f := range commonFields(kinds, func(f *shape) bool { return eventTypes.MatchString(f.words) && f.codes() != nil }) {
		if s.side == "" && (!s.places[0].change || f.words == "table") && !repeatsKind(kinds, f.name) {
			return f.name
		}
	}
	return ""
}

// settle gives the measure the same type in all kinds, and marks the field with the sign.
func (s *sum) settle() {
	var most digits
	decimal := false
	for _, p := range s.places {
		f := p.record.byName[s.measure.name]
		most, decimal = most.with(f.digits), decimal || f.kind() == schema.Decimal
	}
	for _, p := range s.places {
		if decimal {
			p.record.byName[s.measure.name].fixed = new(most.decimal())
		}
		if s.side != "" {
			p.record.byName[s.side].isSide = true
		}
	}
}

func (s *sum) table() table {
	s.settle()
	kinds := xslices.Map(s.places, func(p place) *kind { return p.kind })
	measure, thing := s.measure.words, strings.TrimSuffix(s.thing.words, "_id")
	if s.side != "" {
		measure = "balance"
	}
	t := table{name: sqlName(thing + "_" + measure), examples: s.events}
	t.why = strings.ReplaceAll(fmt.Sprintf("The %s of each %s", measure, thing), "_", " ")
	taken := columns{"changes": true}
	names := ruleNames{thingColumn: taken.add(s.thing.name), apart: s.apart(), eventType: s.eventType(kinds)}
	if names.eventType != "" { // a key in MySQL has room for three texts
		names.apart = names.apart[:min(len(names.apart), 1)]
	}
	for _, field := range names.apart {
		names.apartColumns = append(names.apartColumns, taken.add(field))
	}
	if names.eventType != "" {
		names.typeColumn = taken.add(names.eventType)
		t.why += " and " + names.eventType
	}
	for i, column := range slices.Concat([]string{names.thingColumn}, names.apartColumns, []string{names.typeColumn}) {
		if column != "" && (i > 0 || s.thing.kind() == schema.Text) {
			t.textKeys = append(t.textKeys, column)
		}
	}
	if s.side != "" || len(kinds) == 1 {
		t.rules = s.rules(s.places, names, taken.add(measure))
	} else {
		for i, k := range kinds {
			t.rules = append(t.rules, s.rules(s.places[i:i+1], names, taken.add(measure+"_"+k.String()))...)
		}
		t.why += ", for each kind"
		t.hint = "Each kind has a column of its own. For one number, add to the same column, with a minus where a kind takes away."
	}
	if s.places[0].change {
		t.hint = strings.TrimSpace(t.hint + " A change takes away the row as it was before, and adds it as it is after.")
	}
	t.why += "."
	return t
}

// ruleNames are the columns of a sum's key, and the fields that they come from.
type ruleNames struct {
	thingColumn           string
	apart, apartColumns   []string
	eventType, typeColumn string // "" if there is none
}

// rules returns the rules that add the measure in some places to a column.
func (s *sum) rules(places []place, names ruleNames, column string) []rule {
	p := places[0]
	r := s.rule(places, p.path, names, column, "")
	if !p.change {
		r.count = "changes"
		return []rule{r}
	}
	undo := s.rule(places, p.before(), names, column, "-")
	undo.goesOn = true
	return []rule{undo, r}
}

// rule returns the rule for the rows at a path. sign is "" or "-".
func (s *sum) rule(places []place, path []string, names ruleNames, column, sign string) (r rule) {
	row, guards := selector("d", path...), pathGuards(places, path)
	if places[0].list {
		r.each, row = row, "p"
	}
	// read returns the expression for a field. If it can be null, the rule gets a condition. Elements
	// of lists can't have one, so null counts as nothing, which is like a group of nulls in SQL.
	read := func(field, nothing string) string {
		x := selector(row, field)
		switch {
		case !slices.ContainsFunc(places, func(p place) bool { return p.record.optional(p.record.byName[field]) }):
		case r.each != "" || slices.Contains(names.apart, field):
			return fmt.Sprintf("coalesce(%s, %s)", x, nothing)
		default:
			guards = append(guards, present(x))
		}
		return x
	}
	r.key = [][2]string{{names.thingColumn, read(s.thing.name, `""`)}}
	for i, field := range names.apart {
		r.key = append(r.key, [2]string{names.apartColumns[i], read(field, `""`)})
	}
	if names.eventType != "" {
		r.key = append(r.key, [2]string{names.typeColumn, selector("d", names.eventType)})
	}
	amount := read(s.measure.name, "0")
	r.add = [][2]string{{column, sign + amount}}
	if s.side != "" {
		other := map[string]string{"": "-"}[sign]
		r.add[0][1] = fmt.Sprintf("%s == %s ? %s : %s", read(s.side, `""`), strconv.Quote(s.plus), sign+amount, other+amount)
	}
	r.when = strings.Join(guards, " && ")
	for _, p := range places {
		r.kinds = append(r.kinds, p.kind)
	}
	return r
}

// pathGuards returns the conditions under which the data has something at a path.
func pathGuards(places []place, path []string) (guards []string) {
	for n := range path {
		if slices.ContainsFunc(places, func(p place) bool {
			r := p.kind.data.record
			for _, name := range path[:n] {
				r = r.byName[name].record
			}
			return r.optional(r.byName[path[n]])
		}) {
			guards = append(guards, present(selector("d", path[:n+1]...)))
		}
	}
	return guards
}
