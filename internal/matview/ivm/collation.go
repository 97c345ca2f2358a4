package ivm

import (
	"slices"
	"strings"
	"unicode"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// The sink's tables compare texts byte by byte. On MySQL, a text that comes from an expression can have
// another collation, under which different texts are equal. That has three consequences:
//
//   - A stored text has the rank of a column when MySQL chooses a collation. See [compiler.collated].
//   - A change from ann to Ann must not cancel. See [compiler.spellOut].
//   - A group must show a text that one of its rows still has. See [grouping.spell].

// collation says how MySQL compares a text. Of two that meet in an expression, the later one applies.
type collation int

const (
	irrelevant   collation = iota // no text, or one with few values, such as those of date_format
	ofJSON                        // trailing spaces don't count
	ofConnection                  // or an unknown one; usually, case and accents don't count either
	ofTables
)

// loose reports whether different values of a type can be equal.
func (t typ) loose() bool { return t.collation == ofJSON || t.collation == ofConnection || t.varied }

// commonCollation returns the collation of a value that comes from several, and their literals.
func commonCollation(all []typ) (out collation, literals string) {
	var distinct []string
	for _, t := range all {
		out = max(out, t.collation)
		distinct = slices.AppendSeq(distinct, strings.FieldsFuncSeq(t.literals, func(r rune) bool { return r == 0 }))
	}
	if out == ofJSON && slices.ContainsFunc(all, func(t typ) bool { return t.kind == text && t.collation == irrelevant && t.literals == "" }) {
		out = ofConnection // on MariaDB, a CAST has the higher rank
	}
	if out != irrelevant {
		return out, ""
	}
	slices.Sort(distinct)
	distinct = slices.Compact(distinct)
	if len(distinct) > 1 && confusable(distinct) {
		return ofConnection, ""
	}
	return irrelevant, strings.Join(distinct, "\x00")
}

// confusable reports whether a collation may take two of some different literals as equal.
func confusable(literals []string) bool {
	seen := map[string]bool{}
	for _, literal := range literals {
		folded := strings.ToLower(strings.TrimRight(strings.Trim(literal, `'"`), " "))
		if seen[folded] || strings.ContainsFunc(literal, func(r rune) bool { return r > unicode.MaxASCII || r == '\\' }) {
			return true
		}
		seen[folded] = true
	}
	return false
}

// formatting functions have the collation of the connection, but write each value in only one way.
var formatting = strings.Fields("date_format time_format dayname monthname format hex md5 sha1 sha2")

// functionCollation returns the collation of the result of a function that computes a text.
func functionCollation(name string, args []typ) (collation, string) {
	if slices.Contains(formatting, name) {
		return irrelevant, ""
	}
	out, literals := commonCollation(args)
	opaque := slices.ContainsFunc(args, func(t typ) bool { return t.wide() && t.kind != text })
	if out == irrelevant && (opaque || name == "repeat" || name == "rpad") {
		return ofConnection, ""
	}
	return out, literals
}

// collated gives a text the collation of the tables wherever it meets one of theirs. MySQL does so by
// itself only as long as the text is not stored.
func (c *compiler) collated(e *expr) *expr {
	if len(e.args) == 0 {
		return e
	}
	out := *e
	out.args = mapped(e.args, c.collated)
	if e.joins() {
		c.unquote(out.args)
	}
	meeting := [][]*expr{out.args}
	switch {
	case e.kind == sqltree.Case:
		results := out.results()
		meeting = [][]*expr{results, only(out.args, func(arg *expr) bool { return !slices.Contains(results, arg) })}
	case e.name == "hash", strings.HasPrefix(e.name, "json"), e.kind == sqltree.Other:
		return &out
	}
	for _, all := range meeting {
		if !slices.ContainsFunc(all, func(arg *expr) bool { return c.typeOf(arg).collation == ofTables }) {
			continue
		}
		out.args = mapped(out.args, func(arg *expr) *expr {
			if slices.Contains(all, arg) {
				return c.asInTables(arg)
			}
			return arg
		})
	}
	return &out
}

// unquoted is the name of a made expression: a value out of JSON by which tables are joined.
const unquoted = "unquoted"

// unquote changes the sides of a join. MariaDB compares the first json_extract among them without its
// quotes, but only as long as it is not stored.
func (c *compiler) unquote(sides []*expr) {
	i := slices.IndexFunc(sides, func(e *expr) bool { return e.name == "json_extract" || e.name == unquoted })
	if i < 0 || sides[i].name == unquoted {
		return
	}
	template := "/*M! JSON_UNQUOTE*/(?)"
	if c.typeOf(sides[1-i]).collation == ofTables {
		template += " /*M! COLLATE utf8mb4_nopad_bin */"
	}
	sides[i] = compose(c.typeOf(sides[i]), template, sides[i])
	sides[i].name = unquoted
}

// asInTables returns a text from JSON with the collation of the tables, and any other value as it is.
// MySQL prefers a binary collation to the connection's, but can't choose between two binary ones.
func (c *compiler) asInTables(e *expr) *expr {
	t := c.typeOf(e)
	if t.kind != text || t.collation != ofJSON {
		return e
	}
	t.collation = ofTables
	return braced(compose(t, "CONVERT(? USING utf8mb4) "+strings.ReplaceAll(sqldialect.Collation, "=", " "), e))
}

// spelling returns a value that differs if the bytes of some texts do.
func (c *compiler) spelling(texts ...*expr) *expr {
	template := "UNHEX(SHA2(CONCAT_WS(','" + strings.Repeat(", CAST(? AS BINARY)", len(texts)) + "), 224))"
	if c.Dialect == sqldialect.PostgreSQL {
		template = "sha224(textsend(CAST(ROW(" + commas(slices.Repeat([]string{"?"}, len(texts))) + ") AS text)))"
	}
	e := compose(typ{kind: blob, short: true}, template, texts...)
	e.name = "spelling"
	return e
}

// spellOut adds a column to a complete step that tells rows apart whose texts are equal only under
// their collation. Groups must not be told apart by it.
func (c *compiler) spellOut(t *table) {
	loose := only(t.with(value), func(col *column) bool { return col.typ.loose() })
	if t.form == groups || len(loose) == 0 {
		return
	}
	added := t.newColumn("spelling", nil, column{typ: c.spelling().typ})
	for _, p := range t.parts {
		p.exprs[added] = c.spelling(mapped(loose, func(col *column) *expr { return p.exprs[col] })...)
	}
}

// looseKeys returns the keys of which one group can have several spellings.
func (g *grouping) looseKeys() []*expr {
	return only(g.keys, func(e *expr) bool { return g.typeOf(g.attach(g.input, e, false)).loose() })
}

// spell adds a step with the spellings of each group's key. The group shows the first of them.
func (g *grouping) spell() {
	keys := g.looseKeys()
	if len(keys) == 0 {
		return
	}
	l := g.helper(groups)
	t := l.item.table
	l.prefix = g.add(t, g.spelling(mapped(keys, l.lift)...))
	l.extreme = "min"
	l.single = true
	t.key = append(slices.Clone(t.key), l.prefix)
	t.find = append(t.find, l.prefix)
	g.step.set = false
	for _, key := range keys {
		own := *l
		own.value = l.item.col(g.add(t, l.lift(key)))
		shown := g.step.newColumn("spelled", nil, column{typ: own.value.column.typ, role: lookedUp, lookup: &own})
		g.spelled = append(g.spelled, [2]*expr{key, g.items[0].col(shown)})
	}
}
