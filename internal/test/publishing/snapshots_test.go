package publishing

import (
	"context"
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

func TestOlderSnapshotGetsAnError(t *testing.T) {
	forEach(t, owners, []string{"postgresql", "mariadb"}, func(s *site) {
		s.publish(s.address, first)
		_, asReader := s.user("SELECT ON pub_main")
		// MySQL itself refuses tables that are newer than a snapshot, so they come first.
		switch s.owner.name {
		case ofSink.name:
			_, err := s.startSink(s.Context(), s.address, second.number, second)
			require.NoError(s, err)
		case ofNames.name:
			s.versionOf(second)
		}
		s.exec("CREATE TABLE other (n int)")
		tx, err := sqltable.BeginSnapshot(s.Context(), s.open(s.address), s.dialect)
		require.NoError(s, err)
		defer tx.Rollback()
		require.NoError(s, tx.QueryRow("SELECT count(*) FROM other").Scan(new(int)))

		s.publish(s.address, second)
		err = tx.QueryRow("SELECT max(n) FROM (SELECT 1 AS one) AS o LEFT JOIN pub_main ON n > one").Scan(new(any))
		require.Regexp(s, "view.is.newer.than|Table definition has changed", err)
		require.Equal(s, []string{"2"}, s.read(asReader, "SELECT n FROM pub_main"))
	})
}

func TestDroppedIndexKeepsNoReaderWaiting(t *testing.T) {
	t.Parallel()
	s := newSite(t, "postgresql", ofSink)
	s.exec("CREATE TABLE t (n int)", "CREATE INDEX i ON t (n)")
	db := s.open(s.address)
	slow, err := db.Begin()
	require.NoError(t, err)
	defer slow.Rollback()
	_, err = slow.Exec("SELECT * FROM t")
	require.NoError(t, err)
	impatient := s.open(s.address + "&options=-clock_timeout%3D20")
	require.ErrorIs(t, sqlviews.RemoveIndex(t.Context(), impatient, sqldialect.PostgreSQL, "t", "i"), sqlviews.ErrInUse)
	// Only a concurrent drop gets this far beside a reader.
	require.Equal(t, []string{"false"}, s.read(s.address, "SELECT indisvalid::text FROM pg_index WHERE indexrelid = 'i'::regclass"))
	require.NoError(t, slow.Rollback())
	require.NoError(t, sqlviews.RemoveIndex(t.Context(), db, sqldialect.PostgreSQL, "t", "i"))
}

// limitedHost builds indexes within the time limits of its connections, as behind a pooler.
type limitedHost struct {
	fill.Host
	db *sql.DB
}

func (limitedHost) Check(context.Context) error { return nil }

func (h limitedHost) Briefly(ctx context.Context, _ string, statements []string, guards ...sqlviews.Guard) error {
	return sqlviews.Briefly(ctx, h.db, sqldialect.PostgreSQL, statements, guards...)
}

func (h limitedHost) BuildIndex(ctx context.Context, index *ivm.Index) error {
	return sqlviews.BuildIndex(ctx, h.db, index.Table, index.Name, index.Create[0])
}

func TestIndexIsBuiltDespiteTimeLimits(t *testing.T) {
	t.Parallel()
	s := newSite(t, "postgresql", ofSink)
	s.exec("CREATE TABLE t WITH (autovacuum_enabled = false) AS SELECT generate_series(0, 10000) AS n")
	endless, err := sqltable.BeginSnapshot(t.Context(), s.open(s.address), s.dialect)
	require.NoError(t, err)
	defer endless.Rollback()
	require.NoError(t, endless.QueryRow("SELECT 1").Scan(new(int)))
	db := s.open(s.address + "&options=-clock_timeout%3D20")
	f := fill.Filler{DB: db, Host: limitedHost{db: db}, Log: s.logger, Store: upkeep.Store{Dialect: s.dialect, Prefix: "waltz_x"}}
	f.Plan = &ivm.Plan{Indexes: []*ivm.Index{{Name: "i", Table: "t", Create: []string{"CREATE INDEX IF NOT EXISTS i ON t (n)"}}}}
	require.NoError(t, f.Create(t.Context(), true))
	require.Contains(t, s.logged.String(), "can't be built concurrently")
	require.Equal(t, []string{"true"}, s.read(s.address, "SELECT indisvalid::text FROM pg_index WHERE indexrelid = 'i'::regclass"))
}
