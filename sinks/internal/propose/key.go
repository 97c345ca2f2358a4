package propose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/sinks/internal/expr"
)

// findKey takes the key that the changes name. Otherwise it guesses one, if columns are named after the
// table. Any other column may refer to another table, however unique it is so far.
func (m *mirror) findKey() (guessed bool) {
	for _, name := range m.declared {
		m.key = append(m.key, m.byName[name])
	}
	if m.key != nil && !slices.Contains(m.key, nil) {
		return false
	}
	for _, m.key = range m.keysByName() {
		if len(m.key) == 0 {
			continue
		}
		misfit := m.keyMisfit()
		if misfit == "" {
			return true
		}
		m.whyNoKey = cmp.Or(m.whyNoKey, fmt.Sprintf("[%s] is not proposed, because %s.", m.keyNames(), misfit))
	}
	m.whyNoKey = cmp.Or(m.whyNoKey, "No column is id, or is named after the table.")
	m.key = nil
	return false
}

// keyNames returns the columns of the key, as a sink file lists them.
func (m *mirror) keyNames() string {
	return xslices.Join(m.key, ", ", func(f *column) string { return scalar(f.sqlName) })
}

// keysByName returns possible keys, the best one first.
func (m *mirror) keysByName() (keys [][]*column) {
	named := func(is func(name string) bool) []*column {
		return slices.DeleteFunc(slices.Clone(m.columns), func(f *column) bool { return !is(f.words) })
	}
	id := named(func(name string) bool { return name == "id" })
	keys = append(keys, id[:min(len(id), 1)])
	table := words(m.table)
	for _, suffix := range []string{"id", "number", "no", "code"} {
		own := named(func(name string) bool {
			stem, has := strings.CutSuffix(name, suffix)
			return has && sameNoun(strings.TrimSuffix(stem, "_"), table)
		})
		keys = append(keys, own[:min(len(own), 1)])
	}
	// A table such as playlist_track links the two tables in its name.
	for i := range table {
		if table[i] != '_' {
			continue
		}
		pair := named(func(name string) bool {
			stem, has := strings.CutSuffix(name, "_id")
			return has && (sameNoun(stem, table[:i]) || sameNoun(stem, table[i+1:]))
		})
		if len(pair) == 2 {
			keys = append(keys, pair)
		}
	}
	return keys
}

// sameNoun reports whether a name is a noun, or its plural.
func sameNoun(noun, name string) bool {
	return noun != "" && slices.Contains([]string{noun, noun + "s", noun + "es", strings.TrimSuffix(noun, "y") + "ies"}, name)
}

// keyMisfit returns "" if each change has the key, and no insert finds another row with it.
// Otherwise it says what is wrong.
func (m *mirror) keyMisfit() string {
	if slices.ContainsFunc(m.key, func(f *column) bool { return !f.canBeKey() }) {
		return "not all its values can be keys"
	}
	inserted := map[string]*value{}
	for _, c := range m.changes {
		if c.op == expr.Truncated {
			clear(inserted)
			continue
		}
		var values []string
		for _, f := range m.key {
			v := c.row.at(f.name)
			if v == nil && c.op == expr.Deleted && len(c.row.names) == 0 { // it came before any column was known
				continue
			}
			if v == nil {
				return "a change lacks it"
			}
			values = append(values, v.text)
		}
		key := fmt.Sprintf("%q", values)
		if c.op != expr.Inserted {
			delete(inserted, key)
			continue
		}
		if earlier := inserted[key]; earlier != nil && earlier.contradicts(c.row) {
			return "two inserts of different rows have the same value in it"
		}
		inserted[key] = c.row
	}
	return ""
}

// contradicts reports whether two rows differ in a field that both have. A source may repeat a row,
// also with a column that was added since.
func (v *value) contradicts(other *value) bool {
	for i, name := range v.names {
		if j := slices.Index(other.names, name); j >= 0 && !v.items[i].equal(other.items[j]) {
			return true
		}
	}
	return false
}

func (v *value) equal(other *value) bool {
	return v.form == other.form && v.text == other.text && slices.Equal(v.names, other.names) && slices.EqualFunc(v.items, other.items, (*value).equal)
}
