package health

import (
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/outline"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/servicestate/fixednames"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/waltz"
)

func TestConsequencesAreListedBelowTheirCause(t *testing.T) {
	login := retrying("service shop", retry.Failure{Job: "log in to db", Attempts: 3, Error: "wrong password"})
	v := newVerdict(
		newPart(PartViews, "", []Finding{
			{Level: Bad, About: "service shop, version 1", Text: "It stands still. Restart it.", Command: "restart", stage: standsStill},
			{Level: Bad, About: "service shop, version 1", Text: "It has a dead letter."},
			{Level: Bad, About: "sink sales, version 1", Text: "It stands still.", stage: standsStill},
		}),
		newPart(PartReactions, "", []Finding{{Level: Bad, About: "reaction shop/charge", Text: "It is late.", stage: waiting}}),
		newPart(PartServices, "", []Finding{login}),
	)

	printed := Paragraphs(v.Findings())

	require.Regexp(t, `^\nwarn: .*wrong password.*\nrunbook: .*\nso: service shop, version 1: It stands still.\nso: reaction shop/charge: It is late.\n\nbad`, printed)
	require.Equal(t, 3, v.Problems(), "the dead letter and the sink have other causes")
	require.Len(t, v.Filter(func(f Finding) bool { return f.Text != login.Text }).Findings(), 4, "no finding goes with its cause")
}

func TestALossComesFirstAndExplainsOnlyWhatFollowsFromIt(t *testing.T) {
	early := &setback{what: "has lost transactions", page: runbook.LostTail, guide: runbook.AfterLostTail, since: time.Unix(60, 0), command: "waltz resume"}
	late := *early
	late.since = time.Unix(120, 0)
	seen := []sourceResult{{inspection: result[*Inspection]{value: &Inspection{setbacks: []*setback{&late, early}}}}}
	v := newVerdict(
		withSetback(newPart(PartLog, "1 partition", nil), seen),
		newPart(PartViews, "", []Finding{
			{Level: Bad, About: "service mail, version 1", Text: "It is ahead. Rebuild it.", stage: blocked, afterSetback: true},
			{Level: Bad, About: "sink sales", Text: "Its disk is full.", Runbook: runbook.DiskFull},
		}),
		newPart(PartServices, "", []Finding{{Level: Bad, About: "service mail", Text: "It is down.", stage: processDown}}),
		newPart(PartBackup, "", []Finding{{Level: Bad, About: "backup", Text: "It has another history.", Runbook: runbook.SecondWriter, afterSetback: true}}),
	)

	printed := Paragraphs(v.Findings())

	require.Regexp(t, `^\nbad: log: It has lost.* since 1970-01-01T00:01:00Z.*\n  waltz resume\nrunbook: .*/restoring.md#a-lost-tail\n(so: .*\n){3}\nbad: sink sales`, printed)
	require.Equal(t, Bad, v.Parts[0].Level)
	require.Equal(t, 2, v.Problems())
}

func TestTheTimeOfASetbackIsThatOfATransactionThatHasSurvived(t *testing.T) {
	t.Parallel()
	w := newWorld(t, embedded.Options{})
	w.append("kept")
	kept, err := w.client.Fetch(t.Context(), 0, []waltz.ID{0})
	require.NoError(t, err)
	o := Options{Client: w.client, Timeout: 8 * time.Minute}

	require.Equal(t, kept[0].Time, o.keptBefore(t.Context(), kept[0].Time.Add(time.Hour)))
	require.Less(t, o.keptBefore(t.Context(), kept[0].Time.Add(time.Second)), kept[0].Time, "it may have been appended after the setback")
	require.Zero(t, o.keptBefore(t.Context(), time.Time{}))
}

func TestCommandsUseTheVariablesOfTheShell(t *testing.T) {
	const secret, other = "postgres://app:secret@db/app", "postgres://app:secret@db/other"
	o := Options{Environ: []string{"WALTZ_DB=" + secret, "WALTZ_LOG=" + secret, "PG=" + secret, "OTHER=" + other}}
	o.NameLog(secret)

	for address, want := range map[string]string{
		secret:                                  "",
		other:                                   ` --db "$OTHER" --log "$WALTZ_LOG"`,
		"postgres://app@db/app":                 ` --db postgres://app@db/app --log "$WALTZ_LOG"`,
		"postgres://app@db/app?password=secret": ` --db "$DB" --log "$WALTZ_LOG"`,
		"postgres://app:secret@db/third":        ` --db "$DB" --log "$WALTZ_LOG"`,
		"postgres://db/app&password=secret?sslmode=require": ` --db "$DB" --log "$WALTZ_LOG"`,
	} {
		command := "waltz reaction list " + Source{DB: address, environ: o.Environ}.dbFlag() + " " + o.LogFlags
		require.Equal(t, "waltz reaction list"+want, o.pasteable(Finding{Command: command}))
	}
}

func TestCommandsRespectWhatAProgramOverrides(t *testing.T) {
	const flags = ` --db "$WALTZ_DB" --log "$WALTZ_LOG"`
	for want, o := range map[string]*Options{
		"./shop reaction list":         {Program: "./shop"},
		"./shop reaction list" + flags: {Program: "./shop", OwnAddresses: true},
		"waltz reaction list":          {Program: "./shop", OwnAddresses: true, OwnReaction: true},
	} {
		require.Equal(t, want, o.pasteable(Finding{Command: "waltz reaction list" + flags}))
	}
}

func TestFailingTasksAreAProblemOnlyIfTheyLast(t *testing.T) {
	t.Parallel()
	db := "sqlite://" + filepath.Join(t.TempDir(), "shop.db")
	w := newWorld(t, embedded.Options{}, Source{DB: db})
	var down atomic.Bool
	down.Store(true)
	s := w.openShop(service.Options{Database: sqlite.At(db)}, &down, time.Hour)

	w.advance(-time.Hour)
	for id := range int64(3) {
		s.order(t, id)
	}
	w.await(PartReactions, OK, "3 failing")

	w.advance(time.Hour + 10*time.Second)
	w.await(PartReactions, Warn, "It has 3 failing tasks")
}

func TestMissingFixedNamesAreAProblem(t *testing.T) {
	t.Parallel()
	db := "sqlite://" + filepath.Join(t.TempDir(), "shop.db")
	w := newWorld(t, embedded.Options{}, Source{DB: db})
	w.openShop(service.Options{Database: sqlite.At(db), ReaderPrefix: "current_"}, new(atomic.Bool), time.Hour)
	w.await(PartServices, OK, "1 instance")

	require.NoError(t, viewdb.With(db, func(first viewdb.DB) error {
		return fixednames.Names{DB: first.Pool, Dialect: first.Dialect, Service: "shop"}.Remove(t.Context(), 1)
	}))

	w.await(PartServices, Warn, "fixed names for SQL readers are missing")
}

func TestTheHolderOfALockIsTheOnlyProblem(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	for name, system := range map[string]struct {
		start func(testing.TB) *dbtest.Server
		at    func(string) service.Database
		ownID string
	}{
		"PostgreSQL": {func(t testing.TB) *dbtest.Server { return dbtest.PostgreSQL(t) }, postgres.At, "SELECT 'process ' || pg_backend_pid()"},
		"MariaDB":    {func(t testing.TB) *dbtest.Server { return dbtest.MariaDB(t) }, mysql.At, "SELECT concat('connection ', connection_id())"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := system.start(t).NewDatabase(t)
			w := newWorld(t, embedded.Options{}, Source{DB: db})
			s := w.openShop(service.Options{Database: system.at(db)}, new(atomic.Bool), time.Hour)
			s.order(t, 1)
			require.NoError(t, s.CatchUp(t.Context()))

			pool, err := sqldb.Open(db)
			require.NoError(t, err)
			defer pool.Close()
			tx, err := pool.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			defer tx.Rollback()
			var holder string
			require.NoError(t, tx.QueryRow(system.ownID).Scan(&holder))
			_, err = tx.Exec("INSERT INTO orders (id) VALUES (2)")
			require.NoError(t, err)

			s.order(t, 2)
			w.advance(waitMax)
			v := w.await(PartViews, Bad, holder+" (user ")

			require.Equal(t, 1, v.Problems(), Paragraphs(v.Findings()))
			require.Contains(t, v.Findings()[0].Text, holder)
		})
	}
}

func TestTheStatusKnowsTheFormatOfPlans(t *testing.T) {
	require.Equal(t, ivm.FormatMax, outline.FormatMax)
}
