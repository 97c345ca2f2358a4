package sourcetypes

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/sinks/internal/pgtree"
)

const (
	intervalType = 1186
	recordType   = 2249
)

var (
	// zonedTypes are timestamptz, timetz, and their arrays and ranges.
	zonedTypes = []pgtree.OID{1184, 1185, 1266, 1270, 3910, 3911, 4534, 6153}
	// timeTypes also have date and timestamp.
	timeTypes = append([]pgtree.OID{1082, 1182, 3912, 3913, 4535, 1114, 1115, 3908, 3909, 4533}, zonedTypes...)

	utcName = regexp.MustCompile(`(?i)^(?:Etc/)?(?:UTC|UCT|GMT|Greenwich|Universal|Zulu)(?:[+-]?0)?$`)
	// These find the place of a literal that the target has shown to be ambiguous.
	timeWithoutZone  = regexp.MustCompile(`^'[\[({]?\d+[-/.]\d+[-/.]\d+(?:[ T][\d:.]+)?[',]`)
	negativeInterval = regexp.MustCompile(`^'\s*-\d.* \d`)
	dateWithYearLast = regexp.MustCompile(`^'[\[({]?\d\d?[-/.]\d\d?[-/.]\d`)
)

// otherZone says how the time zone in which a view is computed differs from the source's, with a remedy. It
// returns "" if they are the same.
func (c *checker) otherZone(s Select) string {
	source := c.Database.TimeZone
	same := func(zone string) bool {
		return strings.EqualFold(zone, source) || utcName.MatchString(zone) && utcName.MatchString(source)
	}
	switch {
	case c.kept(s) && !same("UTC"):
		return fmt.Sprintf("the time zone, which is %s in the source, and UTC in materialized views", source)
	case !s.Materialized && !same(c.settings.TimeZone):
		return fmt.Sprintf("the time zone, which is %s in the source and %s in the target", source, c.settings.TimeZone)
	}
	return ""
}

// kept reports whether a view is materialized, or is a part of one that is.
func (c *checker) kept(s Select) bool {
	all := xslices.Map(c.Selects, func(other Select) plain.View { return plain.View{Name: other.View, SQL: other.Rewritten} })
	isIt := func(v plain.View) bool { return v.Name == s.View }
	for i, other := range c.Selects {
		if other.Materialized && (isIt(all[i]) || slices.ContainsFunc(all[i].Reads(all[:i]), isIt)) {
			return true
		}
	}
	return false
}

func (c *checker) checkZone(s Select, v *compiled) {
	how := c.otherZone(s)
	if how == "" {
		return
	}
	zone := literal(c.Database.TimeZone)
	for _, use := range v.calls {
		if use.readsZone() {
			c.report(s, use.at, "%s depends on %s: calculate with local times, as in (created AT TIME ZONE %s) or day::timestamp, or add hours instead of days", use.at, how, zone)
		}
	}
	v.tree.Walk(func(n *pgtree.Node, queries []*pgtree.Node) {
		for _, at := range zonedByUnion(n, queries) {
			c.report(s, at, "%s converts a time, which depends on %s: give all branches one type, as in (day::timestamp AT TIME ZONE %s)", at, how, zone)
		}
		if word := valueFunction(n); slices.Contains([]string{"current_date", "current_time", "localtime", "localtimestamp"}, word) {
			c.report(s, spot{word: word}, "%s depends on %s: write (now() AT TIME ZONE %s), with a cast if you need one", word, how, zone)
		}
	})
}

// zonedByUnion returns the columns to which a set operation adds a zone. The tree has no casts for that.
func zonedByUnion(n *pgtree.Node, queries []*pgtree.Node) (all []spot) {
	if !n.Is("SETOPERATIONSTMT") {
		return nil
	}
	word := []string{"", "UNION", "INTERSECT", "EXCEPT"}[n.Field("op").Number()%4]
	tables := queries[len(queries)-1].Field("rtable")
	for i, result := range n.Field("colTypes").List() { // the list begins with a letter
		if !isZoned(result.Number()) {
			continue
		}
		for _, branch := range []*pgtree.Node{n.Field("larg"), n.Field("rarg")} {
			from := branch.Field("colTypes").At(i).Number()
			at := spot{word: word}
			if branch.Is("RANGETBLREF") {
				query := tables.At(int(branch.Field("rtindex").Number()) - 1).Field("subquery")
				column := query.Field("targetList").At(i - 1)
				from = column.Type()
				at.column = column.Column(append(slices.Clip(queries), query))
			}
			if from != result.Number() {
				all = append(all, at)
			}
		}
	}
	return all
}

// valueFunction returns the keyword of a node such as current_date, or "".
func valueFunction(n *pgtree.Node) string {
	keywords := strings.Fields(`current_date current_time current_time current_timestamp current_timestamp localtime localtime
		localtimestamp localtimestamp current_role current_user user session_user current_catalog current_schema`)
	if i := int(n.Field("op").Number()); n.Is("SQLVALUEFUNCTION") && i < len(keywords) {
		return keywords[i]
	}
	return ""
}

// readsZone reports whether the result of a call depends on the session's time zone.
func (c call) readsZone() bool {
	zoned := slices.ContainsFunc(c.Types, isZoned) || slices.ContainsFunc(c.args, hasZone)
	switch count := len(c.args); {
	case c.Name == "age": // PostgreSQL calls it immutable
		return zoned || count == 1
	case !c.Stable, !zoned, count == 0:
		return false
	case c.Name == "date_trunc" && count == 3, c.Name == "make_timestamptz" && count == 7: // they name a zone
		return false
	case c.Name == "extract", c.Name == "date_part":
		return !bytes.HasSuffix(bytes.ToLower(c.args[0].Bytes()), []byte("epoch"))
	case slices.Contains([]string{"+", "-", "generate_series", "in_range"}, c.Name):
		return !slices.ContainsFunc(c.args, hasOnlyHours)
	}
	return true
}

func isZoned(id pgtree.OID) bool { return slices.Contains(zonedTypes, id) }

func hasZone(e *pgtree.Node) bool { return mayHave(e, zonedTypes) }

// mayHave reports whether a value or one of its fields has one of some types. That is assumed of a whole row.
func mayHave(e *pgtree.Node, types []pgtree.OID) bool {
	if e.Is("ROWEXPR") {
		return slices.ContainsFunc(e.Args(), func(field *pgtree.Node) bool { return mayHave(field, types) })
	}
	return slices.Contains(types, e.Type()) || e.Type() == recordType || e.Is("VAR") && e.Field("varattno").Number() == 0
}

// hasOnlyHours reports whether an expression is an interval without days and months, which are its last 8 bytes.
func hasOnlyHours(e *pgtree.Node) bool {
	if e.Is("OPEXPR") && e.Type() == intervalType { // a multiple
		intervals := slices.DeleteFunc(e.Args(), func(arg *pgtree.Node) bool { return arg.Type() != intervalType })
		return len(intervals) > 0 && !slices.ContainsFunc(intervals, func(arg *pgtree.Node) bool { return !hasOnlyHours(arg) })
	}
	return e.Type() == intervalType && bytes.HasSuffix(e.Bytes(), make([]byte, 8))
}

// literalLike returns the spot of the first literal that has a form, if there is one.
func (s Select) literalLike(form *regexp.Regexp) spot {
	found := xslices.Find(tokensOf(s.Original), func(t token) bool { return form.MatchString(t.text) })
	return spot{literal: found.text}
}

// checkLiterals reports the dates and times whose meaning depends on a setting.
func (c *checker) checkLiterals(ctx context.Context, s Select, v *compiled) error {
	if len(constantsOf(v.tree)) == 0 {
		return nil
	}
	for _, order := range []string{"ISO, DMY", "ISO, MDY"} {
		depends, err := c.dependsOn(ctx, v, "DateStyle", order)
		if err != nil {
			return err
		}
		if depends {
			c.report(s, s.literalLike(dateWithYearLast), "the meaning of a date depends on the setting DateStyle: write it as in '2026-03-01'")
			return nil
		}
	}
	if how := c.otherSetting(s, "IntervalStyle", intervalSigns); how != "" {
		other := "sql_standard"
		if c.settings.Others["IntervalStyle"] == other {
			other = "postgres"
		}
		depends, err := c.dependsOn(ctx, v, "IntervalStyle", other)
		if err != nil {
			return err
		}
		if depends {
			c.report(s, s.literalLike(negativeInterval), "the meaning of an interval depends on %s: give each field a sign, as in '-1 day -2 hours'", how)
		}
	}
	how := c.otherZone(s)
	if how == "" {
		return nil
	}
	const unusedZone = "<+0517>-05:17"
	depends, err := c.dependsOn(ctx, v, "TimeZone", unusedZone)
	if depends {
		c.report(s, s.literalLike(timeWithoutZone), "a time without a zone depends on %s: write it as in %s", how, literal("2026-03-01 00:00 "+c.Database.TimeZone))
	}
	return err
}
