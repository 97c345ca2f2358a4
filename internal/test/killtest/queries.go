package killtest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// FailedQuery makes a query that fails in a snapshot. The view has a table shelves.
type FailedQuery[S any] struct {
	Make func(context.Context, S) error
	// Status is the HTTP status of a run that ignores the error. It is 200 if the error is the query's answer.
	Status int
	// Text is a regular expression for the end of the run's error, or "" for any.
	Text string
}

// FailedQueries tests contexts that take each error for a missing row. own has the failures of one kind of database.
func (d Database[Tx, S]) FailedQueries(t *testing.T, own map[string]FailedQuery[S]) {
	client := waltztest.New(t, 1).Client()
	address, db := d.empty(t)
	execute(t, db, "CREATE TABLE shelves (id int PRIMARY KEY, pieces int NOT NULL)", "INSERT INTO shelves VALUES (0, 100), (1, 100)")
	view, err := d.Open(t.Context(), client, address, applier.Options{Name: "shop"}, applier.On(took, func(context.Context, Tx, waltz.Record[taken]) error { return nil }))
	require.NoError(t, err)
	ended := make(chan error, 1)
	go func() { ended <- view.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, errors.Join(<-ended, view.Close())) })

	answers := serve.Answers{Fault: view.Database().Fault}
	all := d.failedQueries()
	maps.Copy(all, own)

	for name, q := range all {
		for _, lazy := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/lazy=%v", name, lazy), func(t *testing.T) {
				var on txcontext.View[S] = early[Tx, S]{view}
				if lazy {
					on = view
				}
				runner, err := txcontext.NewRunner(client, on, txcontext.Options{})
				require.NoError(t, err)
				defer func() { require.NoError(t, runner.Close()) }()
				run := func(decide func(*txcontext.Builder, error) error) error {
					_, err := runner.Run(t.Context(), txcontext.Work[S]{Execute: func(ctx context.Context, s S, b *txcontext.Builder) error {
						b.Read(shelf.ID(0))
						failed := q.Make(ctx, s)
						require.Error(t, failed)
						return decide(b, failed)
					}})
					return err
				}

				put := run(func(b *txcontext.Builder, _ error) error { return took.Put(b, taken{}) })
				declined := run(func(_ *txcontext.Builder, err error) error { return txcontext.Decline(err) })
				returned := run(func(_ *txcontext.Builder, err error) error { return err })

				if q.Status == http.StatusOK {
					require.NoError(t, put)
					require.Equal(t, txcontext.Declined, txcontext.OutcomeOf(declined), declined)
					return
				}
				for _, err := range []error{returned, put, declined} {
					status, _ := answers.Status(err)
					require.Equal(t, txcontext.NotDone, txcontext.OutcomeOf(err), err)
					require.Equal(t, q.Status, status, err)
					require.Regexp(t, q.Text+"$", err.Error())
				}
			})
		}
	}

	// A reader that decides nothing may do without the result of a query.
	require.NoError(t, view.Snapshot(t.Context(), 0, "", func(ctx context.Context, s S, _ txcontext.State) error {
		require.Error(t, all["deadline"].Make(ctx, s))
		return nil
	}))
}

// failedQueries returns the failures that every database has.
func (d Database[Tx, S]) failedQueries() map[string]FailedQuery[S] {
	queries := func(texts ...string) func(context.Context, S) error {
		return func(ctx context.Context, s S) (last error) {
			for _, text := range texts {
				last = d.Scan(ctx, s, text, new(int64))
			}
			return last
		}
	}
	late := func(ctx context.Context, s S) error {
		ctx, cancel := context.WithDeadline(ctx, time.Time{})
		defer cancel()
		return d.Scan(ctx, s, "SELECT pieces FROM shelves", new(int64))
	}

	const answer, bug = http.StatusOK, http.StatusInternalServerError
	const readOnly = "read-only.*locks replace FOR UPDATE.*"
	return map[string]FailedQuery[S]{
		"no row":         {Make: queries("SELECT pieces FROM shelves WHERE id = 7"), Status: answer},
		"not a number":   {Make: queries("SELECT 'many' FROM shelves"), Status: answer},
		"missing table":  {Make: queries("SELECT pieces FROM racks"), Status: answer},
		"after an error": {Make: queries("SELECT pieces FROM racks", "SELECT pieces FROM shelves"), Status: bug},
		"not allowed":    {Make: queries("SHOW TABLES"), Status: bug},
		"deadline":       {Make: late, Status: http.StatusServiceUnavailable},
		"for update":     {Make: queries("SELECT pieces FROM shelves FOR UPDATE"), Status: bug, Text: readOnly},
		"row for update": {Make: queries("SELECT pieces FROM shelves WHERE id = 0 FOR UPDATE"), Status: bug, Text: readOnly},
		"write":          {Make: queries("UPDATE shelves SET pieces = 0"), Status: bug, Text: readOnly},
	}
}
