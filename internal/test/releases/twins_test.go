package releases

import (
	"context"
	"fmt"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/waltz"
)

// inSchema returns a handler whose SQL names the schema of its table.
func inSchema(schema string) handler {
	insert := "INSERT INTO " + schema + ".entries VALUES (%d)"
	return handler{
		postgres: applier.On(paid, func(ctx context.Context, tx *postgres.Tx, r waltz.Record[entry]) error {
			return tx.Queue(ctx, fmt.Sprintf(insert, r.Value.Amount))
		}),
		mysql: applier.On(paid, func(ctx context.Context, tx *mysql.Tx, r waltz.Record[entry]) error {
			_, err := tx.ExecContext(ctx, fmt.Sprintf(insert, r.Value.Amount))
			return err
		}),
	}
}

// newTwin returns a site with the same log and user in another schema, and the name of the first schema.
func (s *site) newTwin(system string) (_ *site, first string) {
	address, err := url.Parse(s.db)
	require.NoError(s.t, err)
	if system == "mariadb" {
		return s.beside(newDatabase(s.t, system)), "`" + address.Path[1:] + "`"
	}

	s.exec("CREATE SCHEMA rebuild")
	query := address.Query()
	query.Set("search_path", "rebuild")
	address.RawQuery = query.Encode()
	return s.beside(address.String()), "Public"
}

func TestARebuildNeverWritesTheTablesOfTheRunningView(t *testing.T) {
	onSystems(t, []string{"postgresql", "mariadb"}, func(t *testing.T, system string) {
		s := newSite(t, newDatabase(t, system))
		rebuild, schema := s.newTwin(system)
		first := s.put(paid, 1)
		s.start(options(), inSchema(schema)).reaches(first).stop()
		lenient := options()
		lenient.Policy = applier.PolicyDeadLetter

		in, err := rebuild.open(lenient, inSchema(schema))
		require.NoError(t, err)

		require.ErrorContains(t, in.Run(patient(t)), "would apply the same transaction again", in.output.String())
		require.Equal(t, []int{1}, s.amounts())

		// SQL without a schema rebuilds the view, and the first view still writes its own tables.
		rebuild.start(options(), on(paid)).reaches(first)
		s.start(options(), inSchema(schema)).reaches(s.put(paid, 2))
		require.Equal(t, []int{1, 2}, s.amounts())
	})
}
