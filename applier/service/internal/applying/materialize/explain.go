package materialize

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/waltz-log/waltz/applier/service/internal/applying/report"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/reliance"
	"github.com/waltz-log/waltz/internal/matview/sqltree"
)

// explain returns the text of a problem, with its place in the SELECT.
func explain(p *model.Program, problem ivm.Problem) string {
	problem.Text = sqltree.ForService(problem.Text)
	i := slices.IndexFunc(p.Reports, func(r *model.Report) bool { return r.Name == problem.View })
	if i < 0 || problem.At < 0 {
		return fmt.Sprintf("report %s: %s", problem.View, problem.Text)
	}
	query := p.Reports[i].Query.SQL()
	at := min(problem.At, len(query))
	begin := strings.LastIndexByte(query[:at], '\n') + 1
	line, _, _ := strings.Cut(query[begin:], "\n")
	before := query[begin:at]
	place := fmt.Sprintf("report %s, line %d, column %d", problem.View, 1+strings.Count(query[:at], "\n"), 1+len([]rune(before)))
	if problem.Warning { // it goes into one line of the log output
		return place + ": " + problem.Text
	}
	indent := strings.Repeat(" ", len([]rune(strings.TrimLeftFunc(before, unicode.IsSpace))))
	return fmt.Sprintf("%s: %s\n\t%s\n\t%s^", place, problem.Text, strings.ReplaceAll(strings.TrimSpace(line), "\t", " "), indent)
}

// Differences implements report.Query.
func (Query) Differences(ctx context.Context, s *report.Site, schema string, db *sql.DB) ([]report.Difference, error) {
	c, err := compile(s, schema)
	if err != nil {
		return nil, err
	}

	if db == nil {
		return c.differences, nil
	}

	failing, err := reliance.Failing(ctx, db, s.Dialect, c.plan)
	for _, r := range failing {
		problem := ivm.Problem{View: r.View, At: r.At, Text: r.Text, Warning: true}
		c.differences = append(c.differences, report.Difference{Report: r.Report, Text: explain(s.Program, problem), Null: r.Null})
	}
	return c.differences, err
}
