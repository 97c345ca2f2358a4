package viewread

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/ops/viewread/infer"
	"github.com/waltz-log/waltz/internal/ops/viewread/keyset"
	"github.com/waltz-log/waltz/internal/ops/viewread/readtx"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/unstorable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// snapshot is a transaction that reads one state of a database.
type snapshot struct {
	tx      readtx.Tx
	dialect sqldialect.Dialect
}

func (s snapshot) state() viewstate.Store { return viewstate.On(sqltable.Standard(s.tx), s.dialect) }

// quickState is state for the queries that every read repeats.
func (s snapshot) quickState() viewstate.Store { return viewstate.On(readtx.Quick(s.tx), s.dialect) }

func (s snapshot) schema() sqlcatalog.Catalog {
	return sqlcatalog.On(sqltable.Standard(s.tx), s.dialect)
}

// catalog has the views of one version, for as long as their SQL and their plan stay the same.
type catalog struct {
	identity    string // changes with all of that
	version     int
	fingerprint string // of a sink's rules
	store       upkeep.Store
	plan        *ivm.Plan // nil without materialized views
	entries     map[string]*entry
	checks      map[string]unstorable.Check // by view
	start       []int64                     // the marks before which it lacks all transactions; nil for none
	captured    bool                        // the database has the sink's [viewstate.CaptureTable]
	sink        string
	declared    *viewstate.Declarations
	manifest    atomic.Pointer[parsedManifest]
}

// entry is a table or a view of a catalog.
type entry struct {
	name    string
	kind    Kind
	private bool
	tables  []string // those that it is known to read, with the steps
	steps   []string // the last steps of the materialized views that it reads
	missing string   // why it has no rows, whatever the batches do
	clock   bool     // it reads the clock of the materialized views
	// outside says on what else its rows may depend than on the log and that clock, such as "calls random".
	outside string
	ownSQL  bool // it is a table that the application's SQL defines, so any migration may change it

	describe  func(context.Context, snapshot) (*keyset.Relation, error)
	described atomic.Pointer[described]
	lookups   lookups
	locksSeen atomic.Pointer[bool] // the role may read the server's locks; nil until it was asked
}

type described struct {
	*keyset.Relation
	at time.Time
}

// describedFor is how long a description is used. Somebody may add an index or a column at any time.
const describedFor = 10 * time.Second

// remembered returns the description of the entry's rows, or nil if the database must be asked for it.
func (e *entry) remembered() *keyset.Relation {
	if d := e.described.Load(); d != nil && time.Since(d.at) < describedFor {
		return d.Relation
	}
	return nil
}

// relation returns the description of an entry's rows.
func (c *catalog) relation(ctx context.Context, s snapshot, e *entry) (*keyset.Relation, error) {
	if r := e.remembered(); r != nil {
		return r, nil
	}
	r, err := e.describe(ctx, s)
	if err != nil {
		return nil, err
	}
	r.Dialect, r.Name = s.dialect, e.name
	if err := c.setOrigins(ctx, s, r); err != nil {
		return nil, err
	}
	e.described.Store(&described{r, time.Now()})
	return r, nil
}

func (c *catalog) names() []string { return slices.Sorted(maps.Keys(c.entries)) }

// entry returns a view. The error does not name the others, which the caller may not be allowed to know.
func (c *catalog) entry(name string) (*entry, error) {
	if e := c.entries[name]; e != nil {
		return e, nil
	}
	return nil, refuse(ErrNoView, "the active version has no table or view %.70q", name)
}

// loadPlan reads the plan of the materialized views, if there is a stamp of one.
func (c *catalog) loadPlan(ctx context.Context, s snapshot, prefix, stamp string) (err error) {
	c.store = upkeep.Store{Dialect: s.dialect, Prefix: prefix}
	if stamp != "" {
		c.plan, err = c.store.Load(ctx, sqltable.Standard(s.tx))
	}
	return err
}

// alias is the name of the table in all SQL of a relation. The compiler of materialized views uses it, too.
const alias = ivm.ResultAlias

func columnSQL(d sqldialect.Dialect, name string) string { return alias + "." + d.Quote(name) }

// probeAll returns the columns of a FROM with the name [alias].
func probeAll(ctx context.Context, s snapshot, from string) ([]keyset.Field, error) {
	fields, err := keyset.Probe(ctx, s.tx, s.dialect, "*", from)
	for i := range fields {
		fields[i].SQL = columnSQL(s.dialect, fields[i].Name)
	}
	return fields, err
}

// addTable adds what the database knows of the table whose columns a relation reads: which can't be null,
// the primary key and the indexes. A column in merged is part of no order, and the relation has one row
// for all its values.
func addTable(ctx context.Context, s snapshot, r *keyset.Relation, table, merged string) error {
	visible := func(column string) int {
		return slices.IndexFunc(r.Fields, func(f keyset.Field) bool { return f.Name != "" && f.SQL == columnSQL(s.dialect, column) })
	}
	columns, err := s.schema().Columns(ctx, "", table)
	if err != nil {
		return err
	}
	for _, c := range columns {
		for i := range r.Fields {
			f := &r.Fields[i]
			if f.SQL != columnSQL(s.dialect, c.Name) {
				continue
			}
			f.Stored, f.NotNull = true, c.NotNull
			if c.Base == "tinyint" && !strings.HasPrefix(c.Type, "tinyint(1)") {
				f.Refine(keyset.Integer)
			}
		}
	}
	orders, err := s.schema().Orders(ctx, table)
	for _, o := range orders {
		names := slices.DeleteFunc(o.Columns, func(name string) bool { return merged != "" && name == merged })
		var fields []int
		for _, name := range names {
			if visible(name) < 0 {
				break
			}
			fields = append(fields, visible(name))
		}
		if o.Primary && len(fields) == len(names) && r.Unique == nil {
			r.Unique = fields
		} else {
			r.Indexes = append(r.Indexes, fields)
		}
		if n := len(r.Unique); n > 0 && n <= len(fields) && !slices.ContainsFunc(fields[:n], func(i int) bool { return !slices.Contains(r.Unique, i) }) {
			r.Keyed = true
		}
	}
	return err
}

// refine gives the columns of a table the types that their owner has declared.
func refine(fields []keyset.Field, declared []infer.Column) {
	for _, c := range declared {
		if i := slices.IndexFunc(fields, func(f keyset.Field) bool { return f.Name == c.Name }); i >= 0 {
			fields[i].Refine(c.Origin.Type)
		}
	}
}
