// Package upgrade has what only a ledger needs that has run with Waltz 0.9.0 or earlier. A new ledger can do without it.
package upgrade

import (
	"cmp"
	"context"
	"database/sql"
	"embed"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/txcontext"
)

//go:embed migrations
var files embed.FS

// Migrations returns the migrations that move the rows of the earlier tables, once those of package ledger have run.
// They are needed only in a database that has had the earlier tables, which came with version 1.
func Migrations(ctx context.Context, db *sql.DB, d migrations.Dialect) (p migrations.Program, needed bool, err error) {
	err = db.QueryRowContext(ctx, `SELECT count(*) > 0 FROM ledger_schema_version WHERE version_id = 1`).Scan(&needed)
	return migrations.Program{Dialect: d, Files: files, Folder: "migrations", VersionTable: "ledger_upgrade_version"}, needed, err
}

// CheckTransfer returns an error if a receipt is that of another request. The earlier entries have no
// fingerprints of their requests, so the runner takes any request with their keys for a repeat.
func CheckTransfer(r ledger.Receipt, t ledger.Transfer) error {
	first := r.Entry
	t.Type, t.BookedOn = cmp.Or(t.Type, "TRANSFER"), cmp.Or(t.BookedOn, first.BookedOn)
	return refuseIf(r, t != ledger.Transfer{From: first.From, To: first.To, AmountMinor: first.AmountMinor, Note: first.Note})
}

// CheckOpening is like [CheckTransfer].
func CheckOpening(r ledger.Receipt, o ledger.Opening) error {
	o.Currency = cmp.Or(o.Currency, ledger.HomeCurrency)
	return refuseIf(r, o != ledger.Opening{Terms: r.Entry.Terms, DepositMinor: r.Entry.AmountMinor})
}

func refuseIf(r ledger.Receipt, differs bool) error {
	if r.Repeated && r.Entry.Kind != "" && differs {
		return txcontext.ErrKeyReused
	}
	return nil
}
