package contexts

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// shop is one program of the drill of migrations, with its log, its database and its load.
type shop struct {
	*drill
	program program
	server  *dbtest.Server
	pooler  *dbtest.Server // nil if the program connects directly
	db      string
	pool    *sql.DB
	files   fstest.MapFS
	schema  migrations.Program
	build   build
	buyers  *buyers
}

func TestEveryDecisionIsRightThroughMigrations(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	testrun.Also(testrun.OnPostgreSQL)
	for _, c := range []struct {
		name    string
		dialect migrations.Dialect
		program program
		pooled  bool
	}{
		{"contexts on PostgreSQL", migrations.Postgres, contextsOnPostgreSQL(), false},
		{"contexts behind PgBouncer", migrations.Postgres, contextsOnPostgreSQL(), true},
		{"contexts on MySQL", migrations.MySQL, contextsOnMySQL(), false},
		{"a service on PostgreSQL", migrations.Postgres, asService{postgres.At}, false},
		{"a service behind PgBouncer", migrations.Postgres, asService{postgres.At}, true},
		{"a service on MySQL", migrations.MySQL, asService{mysql.At}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.pooled {
				testrun.Long(t)
			}
			t.Parallel()
			s := newShop(t, c.program, c.dialect, c.pooled)

			for _, step := range s.plan() {
				t.Logf("seed %d: %s", *seedFlag, step.name)
				s.buyers.step.Store(&step.name)
				step.play(s)
				s.buyers.traffic()
			}

			s.verify()
			s.buyers.stop()
			s.checkRows(s.buyers.judge(s.readSeen()))
			statustest.New(t, &programs, "--log", s.log, "--db", s.db).TurnsGreen()
			s.close() // before the test drops the database of a rebuild
		})
	}
}

func newShop(t *testing.T, p program, dialect migrations.Dialect, pooled bool) *shop {
	s := &shop{program: p, files: fstest.MapFS{}, buyers: &buyers{t: t}}
	s.schema = migrations.Program{Dialect: dialect, Files: s.files}
	if dialect == migrations.Postgres {
		s.server = dbtest.PostgreSQL(t)
	} else {
		s.server = dbtest.MariaDB(t)
	}
	if pooled {
		s.pooler = dbtest.PgBouncer(t, s.server, "transaction")
	}

	s.drill = &drill{t: t, random: rand.New(rand.NewPCG(*seedFlag, 0)), dir: t.TempDir()}
	s.startLog()

	s.connect(s.newDatabase())
	s.addMigration(createPurchases)
	require.NoError(t, s.schema.Up(t.Context(), s.pool))

	s.buyers.step.Store(new("the start"))
	for slot := range s.buyers.slots {
		s.buyers.replace(slot, p.start(s, s.build, slot == 1))
	}
	s.buyers.start(*seedFlag)
	t.Cleanup(s.close)
	s.buyers.traffic()
	return s
}

func (s *shop) close() {
	s.buyers.stop()
	for slot := range s.buyers.slots {
		s.buyers.replace(slot, seller{})
	}
}

// plan returns every kind of DDL in a random order, several times in the longer forms. The recipes come in between.
func (s *shop) plan() (all []recipe) {
	kinds := ddlOfMySQL()
	if s.schema.Dialect == migrations.Postgres {
		kinds = ddlOfPostgreSQL()
	}
	for range testrun.Size(1, 3, 10) {
		for _, kind := range kinds {
			all = append(all, recipe{kind.name, func(s *shop) { s.migrate(kind.migrations...) }})
		}
		if s.schema.Dialect == migrations.MySQL {
			all = append(all, recipe{"an online schema change", (*shop).swapShadow})
		}
	}
	s.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })

	if _, is := s.program.(asService); is { // its recipes are others, which internal/test/deploys plays
		return append(all, recipes()[0])
	}
	at := len(all) / 2 // decisions read the totals from that recipe on, and so no longer the table that changes
	for _, r := range recipes() {
		at += s.random.IntN(len(all)-at) + 1
		all = slices.Insert(all, at, r)
	}
	return all
}

func (s *shop) newDatabase() string {
	address, err := url.Parse(s.server.NewDatabase(s.t))
	require.NoError(s.t, err)
	if s.pooler != nil {
		address.Host = s.pooler.Addr()
	}
	return address.String()
}

// connect chooses the database of later migrations and instances.
func (s *shop) connect(db string) {
	s.db = db
	s.pool = s.newSite(nil, db).pool
}

func (s *shop) exec(statement string) {
	_, err := s.pool.ExecContext(s.t.Context(), statement)
	require.NoError(s.t, err, statement)
}

func (s *shop) addMigration(text string) {
	s.files[fmt.Sprintf("%05d_change.sql", len(s.files)+1)] = &fstest.MapFile{Data: []byte("-- +goose Up\n" + text)}
}

// migrate runs goose's migrations under load.
func (s *shop) migrate(all ...string) {
	for _, text := range all {
		s.addMigration(text)
		require.NoError(s.t, s.schema.Up(s.t.Context(), s.pool), text)
		s.buyers.traffic()
	}
}

// deploy is a rolling deploy of an edited build, or a rollback.
func (s *shop) deploy(edit func(*build)) {
	edit(&s.build)
	for slot := range s.buyers.slots {
		s.buyers.replace(slot, s.program.start(s, s.build, slot == 1))
		s.buyers.traffic()
	}
}

// verify records a verification under load, which must pass.
func (s *shop) verify(omit ...string) {
	scratch := s.newScratch(&site{service: &service{server: s.server}, db: s.db, pool: s.pool})
	result, err := s.program.verify(s, s.build, verify.Options{Scratch: scratch, Migrate: s.schema.Up, Omit: omit})
	require.NoError(s.t, err)
	require.NoError(s.t, result.Err(), result.String())
}

// readSeen returns what each committed decision has read, by its request.
func (s *shop) readSeen() map[int64]int64 {
	seen := map[int64]int64{}
	for p := range waltz.Partition(s.client.Partitions()) {
		end, err := s.client.HighWaterMark(s.t.Context(), p)
		require.NoError(s.t, err)
		feed, err := s.client.Subscribe(s.t.Context(), waltz.SubscribeOptions{Partition: p})
		require.NoError(s.t, err)

		for mark := waltz.None; mark < end; {
			batch, err := feed.Next(s.t.Context(), 1000)
			require.NoError(s.t, err)
			for _, c := range batch.Transactions {
				var e Purchase
				if json.Unmarshal(c.Data, &e) == nil { // a service also has records of its own
					seen[e.Request] = e.Seen
				}
			}
			mark = batch.HighWaterMark
		}
		require.NoError(s.t, feed.Close())
	}
	return seen
}

// checkRows waits for the last commits, and compares the table with them.
func (s *shop) checkRows(commits []decision) {
	poll.Eventually(s.t, func() bool {
		var rows int
		return s.pool.QueryRowContext(s.t.Context(), "SELECT count(*) FROM purchases").Scan(&rows) == nil && rows >= len(commits)
	}, patience, tick)

	want := map[int64]withChannel{}
	channel := "channel"
	for _, d := range commits {
		if !s.build.usesChannel {
			channel, d.Channel = "0", 0
		}
		want[d.Request] = d.withChannel
	}

	rows, err := s.pool.QueryContext(s.t.Context(), "SELECT request, customer, cents, points, "+channel+" FROM purchases")
	require.NoError(s.t, err)
	defer rows.Close()
	for rows.Next() {
		var row withChannel
		require.NoError(s.t, rows.Scan(&row.Request, &row.Customer, &row.Cents, &row.Points, &row.Channel))
		require.Equal(s.t, want[row.Request], row)
		delete(want, row.Request)
	}
	require.NoError(s.t, rows.Err())
	require.Empty(s.t, want)
	s.t.Logf("%d decisions, of which %d have committed", len(s.buyers.decisions), len(commits))
}
