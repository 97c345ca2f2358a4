package mysql

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
)

// OpenLetters opens the dead letters in a database, for tools without handlers. The
// tables of Waltz must exist. The caller closes it.
func OpenLetters(ctx context.Context, addr string) (driver.Letters, error) {
	a, err := parse(addr)
	if err != nil {
		return nil, err
	}
	d, err := a.database(ctx, applier.Options{Logger: slog.New(slog.DiscardHandler)}) // the warnings are for those who apply
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", a.text, err)
	}
	return d, nil
}
