// Package report has what a service needs for its reports without the SQL parser: the interface of
// the engine, the reading of typed rows, and the removal of reports. Package materialize is the
// engine. A program links it only by calling reports.Select.
package report

import (
	"context"
	"database/sql"
	"errors"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/internal/servicestats"
	"github.com/waltz-log/waltz/applier/service/internal/applying/store"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// ErrUnavailable means that a report is being filled, or is broken.
var ErrUnavailable = errors.New("the report is not available")

// ErrNameTaken means that the name of a report belongs to something else.
var ErrNameTaken = errors.New("the database already has a table or a view with this name: give the report another one")

// Query is the SELECT of a report, together with the engine.
type Query interface {
	model.Query
	// Open checks all reports of a program, and starts to keep them. It fills those of small tables.
	Open(ctx context.Context, s *Site) (Keeper, error)
	// Plain checks all reports of a program, and returns a query that computes one of them from the
	// tables, as it is at some time. It is for SQLite.
	Plain(p *model.Program, r *model.Report, now time.Time) (string, error)
	// PlainIn is like Plain, for the tables in a schema. setup, unless it is "", must be executed first in the same session.
	PlainIn(d sqldialect.Dialect, schema string, p *model.Program, r *model.Report, now time.Time) (setup, query string, _ error)
	// Compare returns the least number of rows in which a report differs from its SELECT. An error means that it
	// can't tell, and names no row. It only reads, and needs no [Site.Tables].
	Compare(ctx context.Context, s *Site, r *model.Report) (wrong int, _ error)
	// Views compiles all reports of a site, and returns the SQL views that they would have in a schema. It does no I/O.
	Views(s *Site, schema string) ([]sqlviews.View, error)
	// Differences says where the reports differ from what their SELECTs give the readers of a database, which may be nil.
	Differences(ctx context.Context, s *Site, schema string, db *sql.DB) ([]Difference, error)
}

// Keeper keeps the reports of one instance. All methods may be called concurrently.
type Keeper interface {
	// Around calls write, which writes a batch to the tables, and makes the same change to the reports.
	// write gets the handle for the application's own SQL.
	Around(ctx context.Context, tx model.View, batch []*model.Transaction, write func(own model.View) error) error
	// Run fills, repairs and removes reports, and advances their clock, until ctx ends.
	Run(ctx context.Context)
	// Fill returns when the reports are filled, however long that takes. Run must not be running.
	Fill(ctx context.Context) error
	// Source returns the query for the rows of a report in a snapshot, or an [ErrUnavailable]. It follows the rules of sqltable.Batch.
	Source(ctx context.Context, v model.View, r *model.Report) (string, error)
	// Verify compares a report with its SELECT.
	Verify(ctx context.Context, r *model.Report) error
	// Awaited says for which report a new instance must wait, or returns "". raises says that the instance
	// would fence the serving release.
	Awaited(ctx context.Context, raises bool) (reason string, _ error)
	// Stats returns what was last seen of each report.
	Stats() []Stats
	// Close may be called twice.
	Close() error
}

// Site is the database of a service, as its reports see it.
type Site struct {
	Service    string
	Program    *model.Program
	Partitions int
	Dialect    sqldialect.Dialect
	OpenDB     func() (*sql.DB, error)
	Tables     *store.Store
	// Rename calls change, which changes SQL views and can be repeated, and then brings the fixed names up
	// to date.
	Rename       func(ctx context.Context, change func() error) error
	ReaderPrefix string // of the fixed names
	Migrating    bool   // the user is an administrator, and not the one that runs the service
	Logger       *warnings.Log
	LookEvery    time.Duration // how often the state of the reports is read
	Building     bool          // the version had not served at the start
	Loading      func() bool   // reports whether the fill must wait, because new tables are far behind the log

	activations atomic.Int32
}

// Stats says how a report is doing, as an instance has last seen it.
type Stats = servicestats.Report
