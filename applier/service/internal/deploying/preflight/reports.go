package preflight

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/applying/report"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/deploy"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// reportCheck compares the reports of a release with those that SQL readers have.
type reportCheck struct {
	*inspection
	site        *report.Site
	preview     *report.Preview   // nil if no database exists yet
	was, wanted map[string]string // digests by report, in the serving version and in the program
}

// checkReports says what a release does to the reports, and refuses a report that can't work.
func checkReports(ctx context.Context, f *inspection) (err error) {
	c := &reportCheck{inspection: f}
	c.site = &report.Site{Service: f.Name, Program: f.Program, Dialect: f.Dialect, ReaderPrefix: f.ReaderPrefix}
	c.was, err = c.site.Published(ctx, cmp.Or(f.serving, f.own).DB)
	if err != nil || len(c.was)+len(f.Program.Reports) == 0 {
		return err
	}
	schema := ""
	if db := cmp.Or(f.own.DB, f.pools[1]); db != nil {
		if c.preview, err = c.previewIn(ctx, db); err != nil {
			return err
		}
		schema = c.preview.Schema
	}
	if !c.compile(schema) {
		return nil
	}
	c.describe()
	if err := c.probe(ctx); err != nil {
		return err
	}
	if err := c.checkDifferences(ctx, schema); err != nil {
		return err
	}
	return c.checkReaders(ctx)
}

// checkDifferences refuses a new or edited report that can differ from its SELECT.
func (c *reportCheck) checkDifferences(ctx context.Context, schema string) error {
	if len(c.Program.Reports) == 0 {
		return nil
	}

	all, err := c.Program.Reports[0].Query.(report.Query).Differences(ctx, c.site, schema, cmp.Or(c.own.DB, c.pools[1]))
	for _, d := range all {
		r := xslices.Find(c.Program.Reports, func(r *model.Report) bool { return r.Name == d.Report })
		switch {
		case d.Null:
			c.wrongResult(findings.Report, r.Name, d.Text, c.hasServed(r))
		case !r.AcceptsDifferences:
			c.wrongResult(findings.Report, r.Name, d.Text+"; if this result is meant, call AcceptDifferences on the report", c.hasServed(r))
		}
	}
	return err
}

// hasServed reports whether the release is a rollback, or the serving version has the report's SELECT.
func (c *reportCheck) hasServed(r *model.Report) bool {
	if c.servedBefore() {
		return true
	}
	if last := cmp.Or(c.serving, c.own).Record.Reports; len(last) > 0 {
		return slices.Contains(last, plain.View{Name: r.Name, SQL: r.Query.SQL()})
	}
	was, exists := c.was[r.Name] // an early release of Waltz has stored no SELECTs
	return exists && (was == c.wanted[r.Name] || !c.inPlace())
}

func (c *reportCheck) inPlace() bool { return c.serving == nil || c.serving == c.own }

func (c *reportCheck) previewIn(ctx context.Context, db *sql.DB) (*report.Preview, error) {
	return c.site.Preview(ctx, db, func(t *model.Table) bool {
		stored := c.own.Record.Tables[t.Name]
		return db == c.own.DB && stored != nil && stored.Made && stored.Columns == t.Rows.String()
	})
}

// compile sets c.wanted, and reports whether that has succeeded.
func (c *reportCheck) compile(schema string) bool {
	if len(c.Program.Reports) == 0 {
		return true
	}
	views, err := c.Program.Reports[0].Query.(report.Query).Views(c.site, schema)
	switch {
	case err == nil:
		c.wanted = report.Digests(views)
	case c.own.DB == nil && !c.planning: // a SELECT may name the schema, which Open is about to create
	default:
		c.found.Refuse(findings.Report, "", err)
	}
	return err == nil
}

func (c *reportCheck) describe() {
	will := func(action findings.Action, name, text string) {
		c.found.Will(action, findings.Report, name, fmt.Sprintf(text, name))
		c.needsOwner = c.needsOwner || c.inPlace()
	}
	for _, r := range c.Program.Reports {
		switch digest, exists := c.was[r.Name]; {
		case !exists:
			will(findings.Create, r.Name, "the report %s is created, and filled from the tables")
		case digest != c.wanted[r.Name]:
			will(findings.Alter, r.Name, "the report %s differs from its SQL view, as after an edit, and is filled while old instances read their own")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.was)) {
		if c.wanted[name] == "" {
			will(findings.Drop, name, "the report %s is removed, and SQL readers lose its view")
		}
	}
	if c.planning && c.serving == c.own && (len(c.was) == 0 || len(c.wanted) == 0) {
		c.found.Add(findings.Warning, findings.Report, "", "no report can be read while a release without any runs beside a release that has some: "+
			"send readers to a first report after the deploy, and away from a last report before it")
	}
}

// probe asks the database about the new and edited reports.
func (c *reportCheck) probe(ctx context.Context) error {
	for i, r := range c.Program.Reports {
		if c.inPlace() && c.was[r.Name] == c.wanted[r.Name] {
			continue
		}
		if c.preview == nil {
			c.found.Add(findings.Unchecked, findings.Report, r.Name, "no database has checked the SELECT of the report "+r.Name+" yet")
			continue
		}
		switch certain, err := c.preview.Probe(ctx, i); {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case !certain:
			c.found.Add(findings.Unchecked, findings.Report, r.Name, fmt.Sprintf("%v; that may only be because its tables are yet to be created or changed", err))
		case err != nil:
			c.found.Refuse(findings.Report, r.Name, deploy.WithGrants(err, ""))
		}
		if c.own.DB == nil {
			continue
		}
		if err := c.site.CheckName(ctx, c.own.DB, r.Name); errors.Is(err, report.ErrNameTaken) {
			c.found.Refuse(findings.Report, r.Name, err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// checkReaders tries the readers' own views over the reports, and over their fixed names.
func (c *reportCheck) checkReaders(ctx context.Context) (err error) {
	if len(c.was) == 0 || maps.Equal(c.was, c.wanted) {
		return nil
	}
	if c.inPlace() {
		err = c.preview.CheckReaders(ctx, "", c.was, c.wanted)
	}
	if first := c.pools[1]; err == nil && first != nil && c.site.ReaderPrefix != "" {
		var named *report.Preview
		if named, err = c.previewIn(ctx, first); err == nil {
			err = named.CheckReaders(ctx, c.site.ReaderPrefix, c.was, c.wanted)
		}
	}
	switch {
	case !errors.Is(err, sqlviews.ErrNeeded):
		return err
	case c.servedBefore(): // a rollback must be able to start
		c.found.Add(findings.Warning, findings.Report, "", readerBreaks(err).Error())
	default:
		c.found.Refuse(findings.Report, "", readerBreaks(err))
	}
	return nil
}

func readerBreaks(err error) error {
	return fmt.Errorf("the reports of this release don't fit a reader's own SQL view: %w", err)
}
