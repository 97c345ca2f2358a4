package personal

import (
	"context"
	"strings"

	"github.com/waltz-log/waltz/internal/base/retry"
)

// A command proposes a change in one of these rows, and a running instance that it would harm deletes the row. That
// reaches the instances of every log that uses the table, and needs neither clocks nor regular writes.
const (
	rotationRow  = "rotation"  // has a question mark, and a random key that the next master secret wraps
	adoptionRows = "adoption." // each says that another log wants a realm
)

// propose reports whether no instance has objected in three of its checks.
func (f *follower) propose(ctx context.Context, row, proposal string) (agreed bool, _ error) {
	wait := 3 * f.checkEvery
	rows, err := f.Get(ctx, row)
	if err != nil {
		return false, err
	}
	if err := f.Write(ctx, swap{Name: row, Old: rows[row], Content: proposal}); err != nil {
		return false, err
	}

	f.options.Logger.Info("waiting for objections from running instances", "wait", wait)
	if err := retry.Sleep(ctx, wait); err != nil {
		return false, err
	}

	// After an error, the row stays. It changes nothing by itself, and the next proposal replaces it.
	rows, err = f.Get(ctx, row)
	if err != nil {
		return false, err
	}
	if err := f.Write(ctx, swap{Name: row, Old: proposal}); err != nil {
		return false, err
	}
	return rows[row] == proposal, nil
}

// object deletes the harmful proposals. Only an owner of the table may call it, so that no copy holds up production.
func (f *follower) object(ctx context.Context) error {
	adoption := adoptionRows + f.vault.realm.id
	rows, err := f.Get(ctx, rotationRow, adoption)
	if err != nil {
		return err
	}
	if k, _ := f.vault.masters.unwrap(rotationRow, strings.TrimPrefix(rows[rotationRow], "?"), ""); k.id != "" {
		delete(rows, rotationRow)
	}

	var deletions []swap
	for _, row := range []string{rotationRow, adoption} {
		if rows[row] != "" {
			deletions = append(deletions, swap{Name: row, Old: rows[row]})
		}
	}
	return f.Write(ctx, deletions...)
}
