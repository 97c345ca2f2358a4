package materialize

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/sqltree"
)

// explain returns the text of a problem, with its place in the SELECT.
func explain(p *model.Program, problem ivm.Problem) string {
	problem.Text = sqltree.ForService(problem.Text)
	i := slices.IndexFunc(p.Reports, func(r *model.Report) bool { return r.Name == problem.View })
	if i < 0 || problem.At < 0 {
		return fmt.Sprintf("report %s: %s", problem.View, problem.Text)
	}
	sql := p.Reports[i].Query.SQL()
	at := min(problem.At, len(sql))
	begin := strings.LastIndexByte(sql[:at], '\n') + 1
	line, _, _ := strings.Cut(sql[begin:], "\n")
	before := sql[begin:at]
	place := fmt.Sprintf("report %s, line %d, column %d", problem.View, 1+strings.Count(sql[:at], "\n"), 1+len([]rune(before)))
	if problem.Warning { // it goes into one line of the log output
		return place + ": " + problem.Text
	}
	indent := strings.Repeat(" ", len([]rune(strings.TrimLeftFunc(before, unicode.IsSpace))))
	return fmt.Sprintf("%s: %s\n\t%s\n\t%s^", place, problem.Text, strings.ReplaceAll(strings.TrimSpace(line), "\t", " "), indent)
}
