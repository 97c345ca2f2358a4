package releases

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

type token struct{ ID uuid.UUID }

var issued = waltz.NewKind[token]("issued")

const (
	insertToken           = `INSERT INTO tokens VALUES (?, ?)`
	selectToken           = `SELECT id, again FROM tokens WHERE id = ? AND again = ?`
	insertTokenPostgreSQL = `INSERT INTO tokens VALUES ($1, $2)`
	selectTokenPostgreSQL = `SELECT id, again FROM tokens WHERE id = $1 AND again = $2`
)

// scanToken returns an error unless a row has an ID twice.
func scanToken(row interface{ Scan(...any) error }, want uuid.UUID) error {
	var id uuid.UUID
	var again *uuid.UUID
	if err := row.Scan(&id, &again); err != nil {
		return err
	}
	if id != want || *again != want {
		return fmt.Errorf("found %s and %s, want %s", id, again, want)
	}
	return nil
}

func TestTheStandardUUIDIsAnArgumentAndAScanTarget(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, system string) {
		s := newSite(t, newDatabase(t, system))
		columnType := "char(36)"
		if system == "postgresql" {
			columnType = "uuid"
		}
		s.exec(fmt.Sprintf("CREATE TABLE tokens (id %s, again %[1]s)", columnType))

		id := uuid.NewV7()
		var tx waltz.Transaction
		require.NoError(t, issued.Put(&tx, token{id}))
		last := s.append(tx)

		in := s.start(options(), handler{
			applier.On(issued, func(ctx context.Context, tx sqlite.Tx, r waltz.Record[token]) error {
				_, err := tx.ExecContext(ctx, insertToken, r.Value.ID, &r.Value.ID)
				return errors.Join(err, scanToken(tx.QueryRowContext(ctx, selectToken, id, &id), id))
			}),
			applier.On(issued, func(ctx context.Context, tx *postgres.Tx, r waltz.Record[token]) error {
				err := tx.Queue(ctx, insertTokenPostgreSQL, r.Value.ID, &r.Value.ID)
				return errors.Join(err, scanToken(tx.QueryRow(ctx, selectTokenPostgreSQL, id, &id), id))
			}),
			applier.On(issued, func(ctx context.Context, tx *mysql.Tx, r waltz.Record[token]) error {
				_, err := tx.ExecContext(ctx, insertToken, r.Value.ID, &r.Value.ID)
				return errors.Join(err, scanToken(tx.QueryRowContext(ctx, selectToken, id, &id), id))
			}),
		}).reaches(last)

		require.Equal(t, []string{id.String()}, column[string](s, "SELECT id FROM tokens"))
		switch v := in.view.(type) {
		case *postgres.View:
			require.NoError(t, v.Snapshot(t.Context(), 0, "", func(ctx context.Context, s *postgres.Snapshot, _ txcontext.State) error {
				return scanToken(s.QueryRow(ctx, selectTokenPostgreSQL, id, &id), id)
			}))
		case *mysql.View:
			require.NoError(t, v.Snapshot(t.Context(), 0, "", func(ctx context.Context, s *mysql.Snapshot, _ txcontext.State) error {
				return scanToken(s.QueryRowContext(ctx, selectToken, id, &id), id)
			}))
		default:
			require.NoError(t, v.(*sqlite.View).Snapshot(t.Context(), 0, "", func(ctx context.Context, s sqlite.Snapshot, _ txcontext.State) error {
				return scanToken(s.QueryRowContext(ctx, selectToken, id, &id), id)
			}))
		}
	})
}
