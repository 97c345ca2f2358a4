package deploy

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// ErrNeedsOwner means that a service can't create or use one of Waltz's tables. Its text is the remedy.
var ErrNeedsOwner = errors.New(viewstate.OwnerRemedy)

// openSchema makes sure that the program may read the tables of services. The applier has created them.
func (d *deployment) openSchema(ctx context.Context) error {
	for _, table := range d.usedTables() {
		if err := d.state().Probe(ctx, table); err != nil {
			return d.needsOwner(ctx, fmt.Errorf("open the table %s: %w", table, err))
		}
	}
	return nil
}

// usedTables returns the tables of services that the program reads or writes.
func (d *deployment) usedTables() []string {
	all := []string{viewstate.MetadataTable}
	if len(d.Statements) > 0 {
		all = append(all, viewstate.StatementsTable, viewstate.KindsTable)
	}
	if d.Reactions {
		all = append(all, viewstate.FailuresTable)
	}
	return all
}

// needsOwner adds the remedy to an error, unless that passes by itself.
func (d *deployment) needsOwner(ctx context.Context, err error) error {
	if err := d.Tables.Retryable(ctx, err); err != nil {
		return err
	}
	return fmt.Errorf("%w; %w", err, ErrNeedsOwner)
}
