package bench

import (
	"context"

	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
)

// ConnString converts an address of PostgreSQL for a baseline that uses pgx directly. The result has the current password.
func ConnString(ctx context.Context, address string) (string, error) {
	parsed, err := pgaddress.Parse(address, pgdial.KeepAlive())
	if err != nil {
		return "", err
	}
	config := parsed.Config.ConnConfig
	if err := pgdial.NewLogin(parsed).Prepare(ctx, config); err != nil {
		return "", err
	}

	parsed.Settings.Set("password", config.Password)
	return pgaddress.ConnString("postgres:///?" + parsed.Settings.Encode())
}
