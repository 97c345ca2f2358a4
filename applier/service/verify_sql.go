package service

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/applying/project"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/preflight"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/survey"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// VerifySQL checks the tables that the service writes with its own SQL, which [Verify] can't. It creates the tables of
// Options.Tables in an empty scratch database, applies the log there with the program's handlers, and compares all
// rows. It only reads the live database, unless v.Record is set, and instances may run meanwhile. Package [verify]
// has the details.
//
// The scratch database takes the place of v.Scratch. v.Migrate is needed only for migrations of your own.
func VerifySQL(ctx context.Context, o Options, scratch Database, v verify.Options, all ...Event) (_ *verify.Result, err error) {
	c, err := newCandidate(ctx, o, all, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, c.log.Close()) }()
	if err := c.checkScratch(scratch); err != nil {
		return nil, fmt.Errorf("verify the SQL of service %s: %w", c.name, err)
	}

	// Declared tables are filled, too, because own SQL may read them.
	v.Omit = slices.Clone(v.Omit)
	for _, t := range c.program.Tables {
		v.Omit = append(v.Omit, t.Name)
	}
	own := v.Migrate
	v.Migrate = func(ctx context.Context, db *sql.DB) error {
		if own != nil {
			if err := own(ctx, db); err != nil {
				return err
			}
		}
		return sqltable.ExecAll(ctx, sqltable.Standard(db), c.scratchStatements()...)
	}

	d := verify.Driver{
		Dialect:     migrations.Dialect(anydb.Of(scratch).Dialect.ID()),
		OpenLive:    func() (*sql.DB, error) { return c.openOwnVersion(ctx) },
		OpenScratch: anydb.Of(scratch).OpenDB,
		OpenView: func(ctx context.Context, log applier.Log, o applier.Options) (verify.View, error) {
			o.Internal.Hosted = true
			return openEach(ctx, scratch, log, o, c.replayOne)
		},
	}
	result, err := d.Verify(ctx, applier.FromClient(c.log), c.options.applier(), v)
	if result != nil {
		result.LiveOnly = nil // they include the tables of reports, which another check compares
	}
	return result, err
}

func (c candidate) checkScratch(scratch Database) error {
	switch {
	case !c.program.HasOwnSQL():
		return errors.New("it has no SQL of its own, so it needs no scratch database")
	case scratch == nil || anydb.Of(scratch).Dialect != anydb.Of(c.options.Database).Dialect:
		return fmt.Errorf("the scratch database must be one of %s, as the live one is", anydb.Of(c.options.Database).Dialect)
	case slices.ContainsFunc(c.program.Kinds, func(k *model.Kind) bool { return len(k.Rules) > 0 }):
		return errors.New("a program with Before can't be replayed in a scratch database: build a higher Version, and compare its tables")
	}
	return nil
}

func (c candidate) scratchStatements() (all []string) {
	dialect := anydb.Of(c.options.Database).Dialect
	for _, t := range c.program.Tables {
		all = append(all, t.In(dialect).Create())
	}
	if len(c.program.Indexes()) > 0 {
		all = append(all, index.Table(dialect).Create())
	}
	return append(all, c.options.Tables...)
}

func (c candidate) openOwnVersion(ctx context.Context) (*sql.DB, error) {
	pools, err := existingVersions(ctx, c.options)
	if err != nil {
		return nil, err
	}

	own := pools[c.options.Version]
	delete(pools, c.options.Version)
	survey.Close(pools)
	if own == nil {
		return nil, preflight.ErrNoTables
	}
	return own, nil
}

// replayOne applies a transaction that the live tables have, so it needs none of the checks of a batch.
func (c candidate) replayOne(ctx context.Context, tx model.View, one waltz.Committed) error {
	k := c.program.ByHeader[one.Header]
	if k == nil {
		return nil
	}
	return project.DryRun(ctx, tx, k, one)
}
