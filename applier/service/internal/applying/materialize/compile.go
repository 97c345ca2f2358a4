package materialize

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/applying/report"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/verify"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Query is the SELECT of a report. It implements report.Query.
type Query string

// SQL returns the SELECT.
func (q Query) SQL() string {
	if sql, ended := strings.CutSuffix(strings.TrimRight(string(q), " \t\r\n"), ";"); ended { // it becomes a subquery
		return sql
	}
	return string(q)
}

// Plain implements report.Query.
func (q Query) Plain(p *model.Program, r *model.Report, now time.Time) (string, error) {
	_, query, err := q.PlainIn(sqldialect.SQLite, "main", p, r, now)
	compiles := func(d sqldialect.Dialect) bool {
		_, _, err := q.PlainIn(d, "", p, r, now)
		return err == nil
	}
	if err != nil && (compiles(sqldialect.PostgreSQL) || compiles(sqldialect.MySQL)) {
		return "", fmt.Errorf("%w\na sandbox computes reports with SQLite: if this report is for another database, set Sandbox.Database", err)
	}
	return query, err
}

// PlainIn implements report.Query.
func (Query) PlainIn(d sqldialect.Dialect, schema string, p *model.Program, r *model.Report, now time.Time) (setup, query string, _ error) {
	// The other reports may be written for another database.
	needed := &model.Program{Tables: p.Tables, Reports: p.Sources(r)}
	c, err := compile(&report.Site{Program: needed, Dialect: d}, schema)
	if err != nil {
		return "", "", err
	}
	setup, query = verify.At(d, c.selects[r.Name], now)
	return setup, query, nil
}

// tick is how often the clock of the reports advances.
const tick = time.Minute

// compiled has the reports of a program for one kind of database.
type compiled struct {
	plan     *ivm.Plan
	tables   []ivm.Table
	selects  map[string]string // by report: the query that computes it from the tables
	warnings []string

	differences []report.Difference // that don't depend on the database's settings
}

// compile plans the reports of a program. schema is that of its tables.
func compile(s *report.Site, schema string) (*compiled, error) { return compileAs(s, schema, false) }

// compileAs is like compile, with a choice of [ivm.Catalog.Uncorrected].
func compileAs(s *report.Site, schema string, uncorrected bool) (*compiled, error) {
	p := s.Program
	d := s.Dialect
	catalog := &ivm.Catalog{Dialect: d, Prefix: viewstate.ReportsPrefix(s.Service), Schema: schema, Eager: true, Typed: true, Service: true}
	catalog.Uncorrected = uncorrected
	var views []plain.View
	for _, t := range p.Tables {
		table := t.In(d)
		catalog.Tables = append(catalog.Tables, describe(table))
		columns, converted := columnsOf(table)
		catalog.Views = append(catalog.Views, ivm.Definition{Name: t.Name, SQL: "SELECT " + columns + " FROM " + d.Quote(t.Name)})
		if converted {
			views = append(views, plain.View{Name: t.Name, SQL: "SELECT " + columns + " FROM main." + d.Quote(t.Name)})
		}
	}
	for _, r := range p.Reports {
		indexes := slices.Concat(r.Indexes, r.Rows.Indexes)
		catalog.Views = append(catalog.Views, ivm.Definition{Name: r.Name, SQL: r.Query.SQL(), Materialized: true, Indexes: indexes})
		views = append(views, plain.View{Name: r.Name, SQL: plain.WrapDocuments(d, r.Query.SQL())})
	}
	plan, problems := ivm.Compile(catalog)
	c := &compiled{plan: plan, tables: catalog.Tables, selects: plain.Selects(d, schema, views)}
	var refusals error
	for _, problem := range problems {
		switch text := explain(p, problem); {
		case problem.Differs:
			c.differences = append(c.differences, report.Difference{Report: problem.View, Text: text})
		case problem.Warning:
			c.warnings = append(c.warnings, text)
		default:
			refusals = errors.Join(refusals, errors.New(text))
		}
	}
	if refusals != nil {
		return nil, refusals
	}
	for _, r := range p.Reports {
		refusals = errors.Join(refusals, checkFields(r, plan.View(r.Name)))
	}
	refusals = errors.Join(refusals, c.checkHumanText(p))
	c.warnOfDigits(p, d)
	plan.KeyTypes = map[string][]string{}
	for _, t := range c.tables {
		if _, read := plan.Reads[t.Name]; !read {
			continue
		}
		for _, typ := range t.KeyTypes() {
			plan.KeyTypes[t.Name] = append(plan.KeyTypes[t.Name], typ.String())
		}
	}
	plan.Isolate()
	if plan.Clock() != "" {
		plan.TickSeconds = int(tick.Seconds())
	}
	return c, refusals
}

// describe describes a table to the compiler.
func describe(t *sqltable.Table) ivm.Table {
	described := ivm.Table{Name: t.Name, Label: t.Name, Named: t.Keys, Indexes: t.Indexes}
	for i, c := range t.Columns {
		described.Columns = append(described.Columns, ivm.Column{Name: c.Name, Type: t.Limited(i)})
		if i < t.Keys {
			described.Key = append(described.Key, c.Name)
		}
	}
	return described
}

// columnsOf returns the columns of a table as a report reads them, and whether one of them is converted.
func columnsOf(t *sqltable.Table) (list string, converted bool) {
	var all []string
	for _, c := range t.Columns {
		column := t.Dialect.Quote(c.Name)
		if t.Dialect.KeepsText(&c.Type) {
			column = plain.AsNumber(t.Dialect, column, &c.Type) + " AS " + column
			converted = true
		}
		all = append(all, column)
	}
	return strings.Join(all, ", "), converted
}

// warnOfDigits warns of decimals that have more digits than SQLite calculates with.
func (c *compiled) warnOfDigits(p *model.Program, d sqldialect.Dialect) {
	for _, t := range p.Tables {
		for _, column := range t.Rows.Columns {
			if d.KeepsText(&column.Type) && column.Type.Digits > sqltable.FloatDigits && slices.Contains(c.plan.Reads[t.Name], column.Name) {
				c.warnings = append(c.warnings, fmt.Sprintf("a report reads %s.%s, and on SQLite keeps only %d of its %d digits: if its values need more, store them as integers",
					t.Name, column.Name, sqltable.FloatDigits, column.Type.Digits))
			}
		}
	}
}

// checkHumanText refuses text for people, because the compiler relies on comparing all text byte by byte.
func (c *compiled) checkHumanText(p *model.Program) error {
	for _, t := range p.Tables {
		for _, column := range t.Rows.Columns {
			if column.Human && slices.Contains(c.plan.Reads[t.Name], column.Name) {
				return fmt.Errorf("a report reads %s.%s, which has the tag human: select the row's key instead, and join the table in Service.Read", t.Name, column.Name)
			}
		}
	}
	return nil
}

// checkFields returns an error if a field of a report's rows has no column.
func checkFields(r *model.Report, v *ivm.View) error {
	for _, c := range r.Rows.Columns[r.Rows.Keys:] {
		if !slices.ContainsFunc(v.Columns, func(name string) bool { return strings.EqualFold(name, c.Name) }) {
			return fmt.Errorf("report %s: %s has a field for the column %s, but the SELECT has only %s: name a column with AS",
				r.Name, r.RowType, c.Name, strings.Join(v.Columns, ", "))
		}
	}
	return nil
}
