package viewread_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

// counting is a sink in which each transaction adds the number of the version to its partition's row.
func counting(version int) string {
	return fmt.Sprintf(`
sink: counts
version: %d
source: { record: { n: int64 } }
views:
  - table: counts
    key: { part: tx.partition, n: d.n }
    add: { total: "%[1]d" }
derived:
  - view: kept
    materialized: true
    sql: SELECT part, sum(total) AS total FROM counts GROUP BY part
  - view: computed
    sql: SELECT part, total FROM kept`, version)
}

// checkCounts returns an error unless the totals of some rows are those of the marks.
func checkCounts(page *viewread.Page) error {
	totals := make([]int64, len(page.Marks))
	for _, text := range page.Rows {
		var row struct{ Part, Total int64 }
		if err := json.Unmarshal(text, &row); err != nil {
			return err
		}
		totals[row.Part] += row.Total
	}
	for p, mark := range page.Marks {
		if totals[p] != int64(page.Version)*int64(*mark+1) {
			return fmt.Errorf("version %d has the mark %d in partition %d, and the rows %s (%s)", page.Version, *mark, p, page.Rows, page.Reason)
		}
	}
	return nil
}

// checkLookup returns an error unless a read by key has the total of its mark.
func checkLookup(ctx context.Context, r *viewread.Reader, at viewread.Position) error {
	page, err := r.Read(ctx, viewread.Query{View: "kept", Where: where("part", fmt.Sprint(int(at.Partition))), After: []viewread.Position{at}})
	if err != nil {
		return err
	}
	own := *page
	own.Marks = []*waltz.ID{new(waltz.None), new(waltz.None)}
	own.Marks[at.Partition] = page.Marks[at.Partition]
	return checkCounts(&own)
}

// readAsSQL reads the marks and the rows as the manual says.
func readAsSQL(ctx context.Context, pool *sql.DB, system string) (*viewread.Page, error) {
	o := &sql.TxOptions{ReadOnly: true}
	if system != "sqlite" {
		o.Isolation = sql.LevelRepeatableRead
	}
	tx, err := pool.BeginTx(ctx, o)
	if err != nil {
		return nil, err
	}
	defer tx.Rollback()
	page := &viewread.Page{Status: viewread.Status{Marks: []*waltz.ID{new(waltz.ID), new(waltz.ID)}}}
	for p, mark := range page.Marks {
		query := fmt.Sprintf("SELECT p.version, p.high_water_mark FROM waltz_progress_counts p WHERE p.partition = %d AND p.complete", p)
		if err := tx.QueryRowContext(ctx, query).Scan(&page.Version, (*int64)(mark)); err != nil {
			return nil, err
		}
		var total int64
		if err := tx.QueryRowContext(ctx, fmt.Sprint("SELECT coalesce(sum(total), 0) FROM counts WHERE part = ", p)).Scan(&total); err != nil {
			return nil, err
		}
		page.Rows = append(page.Rows, fmt.Appendf(nil, `{"part":%d,"total":%d}`, p, total))
	}
	return page, nil
}

func TestRowsEqualTheMarksAcrossBatchesAndVersions(t *testing.T) {
	onEach(t, func(t *testing.T, system, db string) {
		f := newFixture(t, db, 2)
		s := f.parse(counting(1))
		stop := f.run(s)
		last := testrun.Size(2, 3, 40)
		source := viewread.OfSink(s) // it keeps the first file, but a decision needs the rules of the active version
		for version := 2; version <= last; version++ {
			source.Coverages = append(source.Coverages, *f.parse(counting(version)).Coverage())
		}
		r := openReader(t, source, viewread.Options{Log: f.log})
		pool, err := sqldb.Open(db)
		require.NoError(t, err)
		defer pool.Close()

		var done atomic.Bool
		defer done.Store(true)
		var readers errgroup.Group
		for i, view := range []string{"counts", "kept", "computed"} {
			readers.Go(func() error {
				rng := rand.New(rand.NewPCG(7, uint64(i)))
				for first := true; first || !done.Load(); first = false {
					at := f.add(waltz.Partition(rng.IntN(2)), `{"n":%d}`, rng.IntN(5))
					for _, q := range []viewread.Query{{View: view}, {View: view, After: []viewread.Position{at}, Decision: true}} {
						page, err := r.Read(t.Context(), q)
						if err == nil {
							err = checkCounts(page)
						}
						if err == nil && q.After != nil && *page.Marks[at.Partition] < at.ID {
							err = fmt.Errorf("the page lacks %s", at)
						}
						if err != nil {
							return fmt.Errorf("%s: %w", view, err)
						}
					}
					if err := checkLookup(t.Context(), r, at); err != nil {
						return err
					}
					if i > 0 {
						continue
					}
					page, err := readAsSQL(t.Context(), pool, system)
					if err == nil {
						err = checkCounts(page)
					}
					if err != nil && !sqldb.Transient(db, err) { // MySQL may choose a reader to end a deadlock with the promotion
						return fmt.Errorf("with SQL: %w", err)
					}
				}
				return nil
			})
		}
		for version := 2; version <= last; version++ {
			next := f.parse(counting(version))
			stopNext := f.run(next)
			err := sinks.ErrBehind
			for errors.Is(err, sinks.ErrBehind) {
				err = next.Promote(t.Context())
			}
			require.NoError(t, err)
			require.NoError(t, stop())
			require.NoError(t, next.Drop(t.Context(), version-1))
			stop = stopNext
			require.Equal(t, version, read(t, r, viewread.Query{View: "kept", After: f.end()}).Version)
		}
		done.Store(true)
		require.NoError(t, readers.Wait())

		require.NoError(t, stop())
		require.NoError(t, s.DropAll(t.Context()))
		_, err = r.Read(t.Context(), viewread.Query{View: "counts"})
		require.ErrorIs(t, err, viewread.ErrNoVersion)
		_, err = pool.ExecContext(t.Context(), "SELECT * FROM waltz_progress_counts")
		require.Error(t, err)
	})
}

func TestReadThroughAPooler(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	server := servers.PostgreSQL(t)
	db := server.NewDatabase(t)
	f := newFixture(t, strings.Replace(db, server.Addr(), dbtest.PgBouncer(t, server, "transaction").Addr(), 1), 1)
	for n := range 3 {
		f.add(0, `{"n":%d}`, n)
	}
	s := f.parse(counting(1))
	f.run(s)
	q := viewread.Query{View: "counts", Where: where("part", "0"), Limit: 1, After: f.end()}
	for range 2 { // they share the server's sessions
		r := f.reader(s)
		require.Len(t, readAll(t, r, q), 3)
		require.Len(t, readAll(t, r, viewread.Query{View: "counts", Where: append(where("n", "1"), q.Where...)}), 1)
	}
	require.NotContains(t, server.Log(), "prepared statement")
}

func TestProgressViewAfterAnEarlierRelease(t *testing.T) {
	onFirst(t, func(t *testing.T, system, db string) {
		f := newFixture(t, db, 2)
		f.add(0, `{"n":1}`)
		first, second := f.parse(counting(1)), f.parse(strings.Replace(counting(2), "record:", "start: latest, record:", 1))
		stop := f.run(first)
		read(t, f.reader(first), viewread.Query{View: "counts", After: f.end()})
		require.NoError(t, stop())
		pool, err := sqldb.Open(db)
		require.NoError(t, err)
		defer pool.Close()
		count := func(query string) (n int) {
			require.NoError(t, pool.QueryRowContext(t.Context(), "SELECT count(*) "+query).Scan(&n))
			return n
		}

		f.exec("DROP VIEW waltz_progress_counts")
		if system == "postgresql" {
			f.exec("GRANT SELECT ON kept TO pg_monitor")
		}
		require.NoError(t, f.run(first)())
		require.Equal(t, 2, count("FROM waltz_progress_counts WHERE version = 1 AND complete AND NOT stopped AND dead_letters + skipped = 0 AND log_id = 'log'"))
		if system == "postgresql" {
			require.Equal(t, 1, count("WHERE has_table_privilege('pg_monitor', 'waltz_progress_counts', 'SELECT')"))
		}

		require.NoError(t, f.run(second)())
		f.exec("UPDATE waltz_sinks SET shown = version - 1, shown_at = (version - 1) * 99999999999999") // as such a release promotes
		require.Zero(t, count("FROM waltz_progress_counts"))
		require.NoError(t, f.run(second)())
		require.Equal(t, 2, count("FROM waltz_progress_counts WHERE version = 2"))
		require.Equal(t, 1, count("FROM waltz_progress_counts WHERE NOT complete"), "it began after 0:0")
	})
}
