// Package ledger is a double-entry ledger on a Waltz log, with currencies, limits, holds and reversals.
// It is meant to be copied: see the README in the folder above.
package ledger

import (
	"cmp"
	"context"
	"database/sql"
	"embed"
	"encoding/json"
	"errors"
	"regexp"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

//go:embed migrations
var files embed.FS

// Migrations returns Waltz's migrations and the ledger's goose files.
func Migrations(d migrations.Dialect) migrations.Program {
	return migrations.Program{Dialect: d, Files: files, Folder: "migrations/" + string(d), VersionTable: "ledger_schema_version"}
}

// Ledger runs the transaction contexts. Its methods may be called concurrently.
type Ledger struct {
	Log    *waltz.Client
	View   txcontext.View[Tables]
	Runner *txcontext.Runner[Tables]
	Now    func() time.Time // a test may replace it
}

// New returns the ledger of a view that has [Handlers]. That view must run while you use it.
func New[T any, S Querier](log *waltz.Client, view *applier.Applier[T, S], d migrations.Dialect, o txcontext.Options) (*Ledger, error) {
	tables := anyView[T, S]{view, d}
	runner, err := txcontext.NewRunner(log, tables, o)
	return &Ledger{log, tables, runner, time.Now}, err
}

// Receipt is the answer to a request. A repeat gets the entry of the first one.
type Receipt struct {
	Position
	Entry    Entry // empty if a retention has deleted it from the log
	Repeated bool
}

// decision is a transaction context that returns an entry or a [Refusal]. After a conflict, it runs again.
type decision func(ctx context.Context, t Tables, b *txcontext.Builder) (Entry, error)

func (l *Ledger) run(ctx context.Context, p waltz.Partition, key string, request any, decide decision) (Receipt, error) {
	var e Entry
	execute := func(ctx context.Context, t Tables, b *txcontext.Builder) (err error) {
		e, err = decide(ctx, t, b)
		if _, refused := errors.AsType[Refusal](err); refused {
			return txcontext.Decline(err)
		} else if err != nil {
			return err
		}
		e.Postings = append([]Posting{}, e.Postings...) // sinks expect a list, and never null
		return e.Kind.header().Put(b, e)
	}
	result, err := l.Runner.Run(ctx, txcontext.Work[Tables]{Partition: p, Key: key, Request: request, Execute: execute})
	if err != nil {
		return Receipt{}, err
	}

	r := Receipt{Position: Position{p, result.ID}, Repeated: result.AlreadyDone}
	if !r.Repeated {
		r.Entry = e
	} else if !result.Event.Skipped {
		err = json.Unmarshal(result.Event.Data, &r.Entry)
	}
	return r, err
}

// filled returns a note with its defaults. The request stays without them, so that a repeat on another day matches.
func (l *Ledger) filled(n Note, defaultType string) Note {
	return Note{cmp.Or(n.Type, defaultType), cmp.Or(n.BookedOn, l.Now().UTC().Format(time.DateOnly)), n.Memo}
}

// Querier is a snapshot of a view, an SQL transaction or a pool.
type Querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// Tables reads the ledger's tables, on any database.
type Tables struct {
	Querier Querier
	Dialect migrations.Dialect
}

// Select returns the rows of a query. fields says into which fields of a row its columns go.
func (t Tables) Select[Row any](ctx context.Context, fields func(*Row) []any, query string, args ...any) (all []Row, _ error) {
	rows, err := t.Querier.QueryContext(ctx, bind(t.Dialect, query), args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var row Row
		if err := rows.Scan(fields(&row)...); err != nil {
			return nil, err
		}
		all = append(all, row)
	}
	return all, rows.Err()
}

var placeholders = regexp.MustCompile(`\$\d+`)

// bind adapts a statement to a database. Its placeholders must be $1, $2 and so on, each once and in order.
func bind(d migrations.Dialect, statement string) string {
	if d == migrations.Postgres {
		return statement
	}
	return placeholders.ReplaceAllLiteralString(statement, "?")
}

// anyView hides on which database a view is.
type anyView[T any, S Querier] struct {
	*applier.Applier[T, S]
	dialect migrations.Dialect
}

func (v anyView[T, S]) Snapshot(ctx context.Context, p waltz.Partition, key string, read func(context.Context, Tables, txcontext.State) error) error {
	return v.Applier.Snapshot(ctx, p, key, func(ctx context.Context, s S, at txcontext.State) error {
		return read(ctx, Tables{s, v.dialect}, at)
	})
}
