// Package legacy brings the rows of an old database into the log, for a service that takes over from it.
package legacy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier/service"
)

// Account is a row. Note may be null.
type Account struct {
	ID      int64 `waltz:"key"`
	Balance int64
	Note    *string
}

// Imported says that an account was taken over as it was.
type Imported struct{ Account Account }

var accounts = service.NewTable[int64, Account]("accounts")

var imported = service.Apply("account.imported", func(w *service.Writes, i Imported) {
	accounts.Insert(w, i.Account.ID, i.Account)
}, accounts)

// Open opens the service.
func Open(ctx context.Context, o service.Options) (*service.Service, error) {
	return service.Open(ctx, o, imported, service.Commits("account.imported"))
}

// Import commits one transaction for each row. It can be killed, and run again. It fails if an imported row has changed.
func Import(ctx context.Context, s *service.Service, old *sql.DB, progress func(rows int)) error {
	rows, err := old.QueryContext(ctx, `SELECT id, balance, note FROM accounts ORDER BY id`)
	if err != nil {
		return err
	}
	defer rows.Close()
	all, running := errgroup.WithContext(ctx)
	all.SetLimit(64) // so that many rows share a write to the disk
	for n := 1; running.Err() == nil && rows.Next(); n++ {
		var a Account
		if err := rows.Scan(&a.ID, &a.Balance, &a.Note); err != nil {
			return errors.Join(fmt.Errorf("read row %d: %w", n, err), all.Wait())
		}
		all.Go(func() error {
			request := service.Request{Method: "import account", Key: fmt.Sprint(a.ID), Body: a}
			_, _, err := service.Do(running, s, request, func(*service.Decision) (Imported, error) { return Imported{a}, nil })
			if err != nil {
				return fmt.Errorf("import account %d: %w", a.ID, err)
			}
			return nil
		})
		progress(n)
	}
	return errors.Join(all.Wait(), rows.Err(), s.CatchUp(ctx))
}
