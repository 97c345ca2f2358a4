package legacy

import (
	"context"

	"github.com/waltz-log/waltz/applier/service"
)

const createAccounts = `CREATE TABLE accounts (id BIGINT PRIMARY KEY, balance BIGINT NOT NULL, note TEXT)`

var balances = service.NewEntity("balance", func(ctx context.Context, view service.View, id int64) (balance int64, err error) {
	err = view.QueryRow(ctx, `SELECT balance FROM accounts WHERE id = $1`, id).Scan(&balance)
	return balance, err
}).Together()

var importedWithSQL = service.On("account.imported", func(ctx context.Context, tx service.Tx, i Imported) error {
	return tx.Exec(ctx, `INSERT INTO accounts (id, balance, note) VALUES ($1, $2, $3)`, i.Account.ID, i.Account.Balance, i.Account.Note)
}, service.Changes(balances, func(i Imported) int64 { return i.Account.ID }))

// OpenWithSQL opens the same service with its own SQL, for SQLite and PostgreSQL.
func OpenWithSQL(ctx context.Context, o service.Options) (*service.Service, error) {
	o.Tables = []string{createAccounts}
	return service.Open(ctx, o, importedWithSQL, service.Commits("account.imported"))
}
