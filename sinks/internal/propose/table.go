package propose

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
)

// table is a proposed table.
type table struct {
	name     string
	why      string // the first line of the file
	hint     string // a comment on the rules
	rules    []rule
	textKeys []string // columns of the key that are texts
	anyKind  bool     // it counts transactions of all kinds, also of those that the sample lacks
	examples []event  // for the test
}

// rule is a rule of a proposed table.
type rule struct {
	kinds    []*kind
	when     string
	each     string
	key, add [][2]string // columns and their expressions
	count    string
	goesOn   bool
}

// counts proposes the number of transactions of each day. complete says that the sample has no other
// kinds.
func counts(kinds []*kind, complete bool) table {
	taken := columns{"day": true, "transactions": true}
	r := rule{kinds: kinds, key: [][2]string{{"day", "date(tx.time)"}}, count: "transactions"}
	by := []string{"day (in UTC)"}
	t := table{name: "transactions_by_day", anyKind: complete && len(kinds) == 1}
	if days := commonFields(kinds, isDay); len(days) > 0 {
		if r.key[0][1] = selector("d", days[0].name); days[0].kind() == schema.Timestamp {
			r.key[0][1] = "date(" + r.key[0][1] + ")"
		} else {
			by[0] = "day"
		}
	}
	if len(kinds) > 1 {
		name := "kind"
		if slices.ContainsFunc(kinds, func(k *kind) bool { return k.name == "" }) {
			name = "header"
		}
		r.key, by = append(r.key, [2]string{taken.add(name), "tx." + name}), append(by, name)
	}
	types := commonFields(kinds, func(f *shape) bool { return eventTypes.MatchString(f.words) && f.codes() != nil })
	for _, f := range types[:min(len(types), 2)] {
		if !repeatsKind(kinds, f.name) {
			r.key, by = append(r.key, [2]string{taken.add(f.name), selector("d", f.name)}), append(by, f.name)
		}
	}
	for _, column := range r.key[1:] {
		if column[1] != "tx.header" {
			t.textKeys = append(t.textKeys, column[0])
		}
	}
	t.rules = []rule{r}
	t.why = "The number of transactions of each " + listed(by) + "."
	for _, k := range kinds {
		t.examples = append(t.examples, k.events...)
	}
	return t
}

func isDay(f *shape) bool {
	return (f.kind() == schema.Date || f.kind() == schema.Timestamp) && !births.MatchString(f.words)
}

// commonFields returns fields that every transaction of the kinds has, with the same type.
func commonFields(kinds []*kind, is func(*shape) bool) (all []*shape) {
	for _, f := range kinds[0].data.record.fields {
		lacks := func(k *kind) bool {
			own := k.data.record.byName[f.name]
			return own == nil || k.data.record.optional(own) || own.kind() != f.kind() || !is(own)
		}
		if !slices.ContainsFunc(kinds, lacks) {
			all = append(all, f)
		}
	}
	return all
}

// repeatsKind reports whether a common field only has the name of the kind.
func repeatsKind(kinds []*kind, field string) bool {
	return !slices.ContainsFunc(kinds, func(k *kind) bool { return !slices.Equal(k.data.record.byName[field].codes(), []string{k.name}) })
}

// listed returns "a, b and c".
func listed(all []string) string {
	if len(all) < 2 {
		return strings.Join(all, "")
	}
	return strings.Join(all[:len(all)-1], ", ") + " and " + all[len(all)-1]
}
