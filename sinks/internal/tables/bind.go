package tables

import (
	"regexp"
	"slices"
	"strings"
)

var (
	word = regexp.MustCompile(`\w+`)
	// with finds the beginning of a query that has common table expressions of its own.
	with = regexp.MustCompile(`(?is)^(?:\s|--[^\n]*\n|/\*(?:[^*]|\*+[^*/])*\*+/)*WITH\b(\s+RECURSIVE\b)?`)
)

// Bind returns a query in which the names of the sink's tables mean this version, and those of its
// derived views mean the SQL of the file. shown says whether readers see this version anyway.
//
// It puts a common table expression in front for each name that the query needs. That takes no
// privilege and no lock, as a temporary view would.
func (l Layout) Bind(query string, shown bool) string {
	needed := map[string]bool{}
	need := func(sql string) {
		for _, w := range word.FindAllString(sql, -1) {
			needed[strings.ToLower(w)] = true
		}
	}
	need(query)
	for range l.Sink.Derived { // SQLite lets a view read one that comes later
		for _, d := range l.Sink.Derived {
			if needed[d.Name] {
				need(d.SQL)
			}
		}
	}
	var bound []string
	bind := func(name, sql string) {
		if needed[name] {
			bound = append(bound, l.Dialect.Quote(name)+" AS (\n"+sql+"\n)")
		}
	}
	for _, v := range l.Sink.Views {
		if !shown {
			bind(v.Table, l.read(v))
		}
	}
	for _, d := range l.Sink.Derived {
		bind(d.Name, d.SQL)
	}
	if len(bound) == 0 {
		return query
	}
	if own := with.FindStringSubmatch(query); own != nil {
		return "WITH" + own[1] + " " + strings.Join(slices.Concat(bound, []string{query[len(own[0]):]}), ",\n")
	}
	return "WITH " + strings.Join(bound, ",\n") + "\n" + query
}
