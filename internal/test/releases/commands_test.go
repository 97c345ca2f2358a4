package releases

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

// newServedSite returns a site whose log the program waltz can reach.
func newServedSite(t *testing.T, db string) *site {
	testrun.NeedsBuildTools(t)
	node, err := embedded.Open(t.Context(), embedded.Options{Dir: t.TempDir(), Partitions: 1, Listen: "127.0.0.1:0"})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, node.Close(context.Background())) })

	s := &site{t: t, log: "waltz://" + node.Addr().String(), db: db}
	s.client, err = waltz.Dial(t.Context(), s.log, waltz.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, s.client.Close()) })
	s.exec(createEntries)
	return s
}

// beside returns the site with the same log and another database.
func (s *site) beside(db string) *site {
	other := *s
	other.db = db
	other.exec(createEntries)
	return &other
}

func (s *site) status() *statustest.Status {
	return statustest.New(s.t, &programs, "--log", s.log, "--db", s.db)
}

// shell runs a command line as an operator does, who has set the variables that it may name.
func (s *site) shell(line string) (string, error) {
	program, err := programs.Path("./cmd/waltz", testrun.ProgramFlags()...)
	require.NoError(s.t, err)
	cmd := exec.CommandContext(patient(s.t), "sh", "-uc", line)
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(program)+string(filepath.ListSeparator)+os.Getenv("PATH"),
		"DB="+s.db, "SAME_DB="+s.db, "LOG="+s.log, "WHY=a mistake")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (s *site) succeeds(line string) string {
	s.t.Helper()
	out, err := s.shell(line)
	require.NoError(s.t, err, "%s\n%s", line, out)
	return out
}

func (s *site) fails(line string) string {
	s.t.Helper()
	out, err := s.shell(line)
	require.Error(s.t, err, "%s\n%s", line, out)
	return out
}

// discarding returns the command that discards a transaction.
func discarding(view string, id waltz.ID) string {
	return fmt.Sprintf(`waltz dead discard --db "$DB" --log "$LOG" --view %s --partition 0 --id %d --reason "$WHY"`, view, id)
}

// discards returns the discarded letters.
func (in *instance) discards() []applier.Letter {
	lister := in.view.(interface {
		Letters(context.Context, waltz.Partition, applier.LetterQuery) ([]applier.Letter, error)
	})
	letters, err := lister.Letters(in.t.Context(), 0, applier.LetterQuery{Limit: 10, Discarded: true, Data: true})
	require.NoError(in.t, err)
	return letters
}

func TestAMissedKindIsBadUntilItIsForgotten(t *testing.T) {
	onSystems(t, dbtest.AnySystem(t), func(t *testing.T, system string) {
		s := newServedSite(t, newDatabase(t, system))
		old := s.start(applier.Options{}, on(paid)).reaches(s.put(waltz.NewKind[entry]("of another team"), 1))
		s.start(applier.Options{}, on(paid), on(refunded)).stop()
		s.status().TurnsGreen()

		// An instance of 0.9.0 may skip a kind that another release handles.
		old.reaches(s.put(paid, 2))
		s.exec(fmt.Sprintf(`INSERT INTO waltz_view_kinds VALUES ('books', 1, %d, 'skipped', '0:1')`, refunded.Header))
		finding := s.status().Turns(runbook.ViewMisfit, `skipped transactions of the kind "refunded", such as 0:1`)

		s.succeeds(finding.Command)
		old.stop()
		s.start(options(), on(paid)).reaches(s.put(refunded, 3))
		s.status().TurnsGreen()
	})
}

func TestForgettingAHandlerEndsTheWaitForIt(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newServedSite(t, newSQLite(t))
	s.start(options(), on(paid), on(refunded)).stop()
	old := s.start(options(), on(paid))
	refund := s.put(refunded, 1)

	s.succeeds(s.status().Turns(runbook.DeadLetters, `only another release handles the kind "refunded"`).Command)

	old.reaches(refund)
	require.Contains(t, s.fails(`waltz view forget books --kind typo --db "$DB"`), `remembers no kind "typo"`)
}

func TestTheStatusPrintsTheVoidForAStoppedView(t *testing.T) {
	onSystems(t, dbtest.AnySystem(t), func(t *testing.T, system string) {
		s := newServedSite(t, newDatabase(t, system))
		s.put(paid, 1)
		wrong := s.append(waltz.Transaction{Header: paid.Header, Key: "a key", Data: []byte(`{"amount":-2}`)})
		last := s.put(paid, 3)
		s.start(applier.Options{}, on(paid)).stopsAt(wrong)

		s.succeeds(s.status().Turns(runbook.DeadLetters, "stopped before transaction 1").Command + " --yes")

		in := s.start(applier.Options{}, on(paid)).reaches(last)
		require.Equal(t, []int{1, 3}, s.amounts())
		letter := in.discards()[0]
		require.Equal(t, []any{wrong, applier.LetterDiscarded, "a mistake", "a key", `{"amount":-2}`},
			[]any{letter.ID, letter.State, letter.Reason, letter.Key, string(letter.Data)})
		s.status().TurnsGreen()
	})
}

func TestTheStatusPrintsTheDiscardOrTheVoidForAWaitingView(t *testing.T) {
	onSystems(t, dbtest.AnySystem(t), func(t *testing.T, system string) {
		s := newServedSite(t, newDatabase(t, system))
		in := s.start(options(), on(paid))
		s.put(refunded, 1, account)
		s.putJSON(paid, `{"amount":1,"note":"x"}`)
		last := s.put(paid, 2)

		s.succeeds(s.status().Turns(runbook.DeadLetters, `waits before transaction 0.*does not know the kind.*discard it`).Command)
		s.succeeds(s.status().Turns(runbook.DeadLetters, `waits before transaction 1.*field "note" of the kind "paid".*declare it void`).Command + " --yes")

		in.reaches(last)
		require.Equal(t, []int{2}, s.amounts())
		require.Equal(t, applier.CodeOutdated, in.discards()[0].Code)
		s.status().TurnsGreen()
	})
}

func TestOnlyTheTransactionAtWhichAViewStandsIsDiscarded(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newServedSite(t, newSQLite(t))
	s.start(applier.Options{}, on(paid)).reaches(s.put(paid, 1)).stop()
	wrong := s.put(paid, -2)
	later := s.put(paid, 3)

	s.fails(discarding("books", wrong)) // the view is only behind
	s.start(applier.Options{}, on(paid)).stopsAt(wrong)
	s.fails(discarding("books", later))
	require.Contains(t, s.fails(`waltz dead discard --db "$DB" --id 1 --reason "$WHY"`), "add --log")
	require.Contains(t, s.succeeds(`waltz dead list --db "$DB"`), "has stopped or waits before transaction 1")

	require.Empty(t, column[int](s, `SELECT transaction_id FROM waltz_dead_letters`))
}

func TestAServiceWithItsOwnSQLHonoursADiscard(t *testing.T) {
	t.Parallel()
	s := newServedSite(t, newSQLite(t))
	s.put(refunded, 1, account)
	wrong := s.put(paid, -2)
	s.put(paid, 3)
	catchUp := func() error {
		o := service.Options{Name: "books", Log: s.log, Database: sqlite.At(s.db), Logger: slog.New(slog.DiscardHandler)}
		books, err := service.Open(patient(t), o, service.On("paid", func(ctx context.Context, tx service.Tx, e entry) error {
			return tx.Exec(ctx, `INSERT INTO entries VALUES ($1)`, e.Amount)
		}, service.ChangesNothing[entry]()), service.Ignore("refunded"))
		if err != nil {
			return err
		}
		defer books.Close()

		ctx, cancel := context.WithCancel(patient(t))
		defer parallel.Start(ctx, func(ctx context.Context) {
			_ = books.Run(ctx) // CatchUp fails, too
			cancel()
		})()
		return books.CatchUp(ctx)
	}
	require.Error(t, catchUp())

	s.succeeds(discarding("books", wrong))

	require.NoError(t, catchUp())
	require.Equal(t, []int{3}, s.amounts())
}

func TestASinkHonoursADiscard(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newServedSite(t, newSQLite(t))
	s.put(refunded, 1, account)
	wrong := s.putJSON(paid, `{"amount":"two"}`)
	last := s.put(paid, 3)
	const file = `sink: report
source: { kinds: { paid: { amount: int64 } } }
views: [{ table: payments, key: { amount: d.amount }, count: times }]`
	start := func() *instance {
		sink, err := sinks.Parse("report.yaml", []byte(file), sinks.Options{DB: s.db})
		require.NoError(t, err)
		v, err := sink.Open(t.Context(), s.client, options())
		require.NoError(t, err)
		in := &instance{view: v, t: t, output: &output{}}
		t.Cleanup(in.stop)
		return in.run()
	}
	start().stopsAt(wrong)

	s.succeeds(discarding("report", wrong))

	start().reaches(last)
	require.Equal(t, []int{3}, column[int](s, `SELECT amount FROM payments`))
}

func TestASecondVersionNeedsItsOwnTables(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	first := s.put(paid, 1)
	s.start(options(), on(paid)).reaches(first)
	o := options()
	o.Version = 2

	_, err := s.open(o, on(paid))
	require.ErrorIs(t, err, applier.ErrSecondVersion)
	require.Equal(t, []int{1}, column[int](s, `SELECT version FROM waltz_high_water_marks`))

	// Only the beginning of a version needs the declaration.
	for _, own := range []bool{true, false} {
		o.OwnTables = own
		in, err := s.open(o, on(paid))
		require.NoError(t, err)
		require.Empty(t, in.output.String())
	}

	_, err = s.open(applier.Options{Version: 3}, on(paid))
	require.ErrorIs(t, err, applier.ErrSecondVersion)
}

func TestTheStatusIsGreenAfterAnAbandonedVersionIsDropped(t *testing.T) {
	testrun.Long(t)
	onSystems(t, dbtest.Systems(), func(t *testing.T, system string) {
		s := newServedSite(t, newDatabase(t, system))
		s.append(waltz.Transaction{Header: 7, Key: "a key"})
		kept := s.start(options(), on(paid))
		require.Contains(t, s.fails(`waltz view drop books --version 1 --idle 0s --db "$DB"`), "it is the only version")
		o := applier.Options{Version: 2, OwnTables: true}
		abandoned := s.start(o, on(refunded))
		wrong := s.put(refunded, -1)
		abandoned.stopsAt(wrong)
		kept.reaches(s.put(paid, 2))
		require.Contains(t, s.fails(`waltz status --log "$LOG" --db "$DB" --timeout 2m`), "waltz view drop books --version 2")
		require.Contains(t, s.fails(`waltz view drop books --version 2 --idle 1h --db "$DB"`), "may still run it")

		s.succeeds(`waltz view drop books --version 2 --idle 0s --db "$DB"`)

		s.status().TurnsGreen()
		for _, table := range []string{"waltz_high_water_marks", "waltz_view_kinds"} {
			require.Equal(t, []int{1}, column[int](s, `SELECT DISTINCT version FROM `+table), table)
		}
		require.Equal(t, []int{1}, column[int](s, `SELECT count(*) FROM waltz_keys`))
		kept.reaches(s.put(paid, 3))
	})
}

// discardWhenNoted discards a transaction once the database says that an instance waits before it.
func (s *site) discardWhenNoted(in *instance, id waltz.ID) {
	in.waitsBefore(id)
	noted := func() bool { return column[string](s, `SELECT state FROM waltz_high_water_marks`)[0] == "waiting" }
	poll.Eventually(s.t, noted, patience, time.Millisecond)
	s.succeeds(discarding("books", id))
}

// withDiscard returns a site whose view has discarded the amount 2, which newer releases can apply.
func withDiscard(t *testing.T) (_ *site, last waltz.ID) {
	s := newServedSite(t, newSQLite(t))
	s.put(paid, 1, account)
	refund := s.put(refunded, 2, account)
	last = s.put(paid, 3, account)
	in := s.start(options(), on(paid))
	s.discardWhenNoted(in, refund)
	in.reaches(last).stop()
	return s, last
}

func TestARebuildSkipsCopiedDiscards(t *testing.T) {
	testrun.Long(t)
	onSystems(t, dbtest.Systems(), func(t *testing.T, system string) {
		s, last := withDiscard(t)
		rebuild := s.beside(newDatabase(t, system))
		copying := fmt.Sprintf(`waltz dead copy --view books --db '%s' --to-db "$DB"`, s.db)
		require.Contains(t, rebuild.fails(copying), "the migrations must have run")
		rebuild.succeeds(`waltz migrate up --db "$DB"`)
		o := options()
		o.Migrate = applier.MigrateCheck

		rebuild.succeeds(copying)
		in := rebuild.start(o, on(paid), on(refunded)).reaches(last)
		rebuild.succeeds(copying)

		require.Equal(t, []int{1, 3}, rebuild.amounts())
		require.Len(t, in.discards(), 1)
	})
}

func TestACopyOfAnAppliedDiscardIsTooLate(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s, last := withDiscard(t)
	rebuild := s.beside(newSQLite(t))
	in := rebuild.start(options(), on(paid), on(refunded)).reaches(last)

	out := rebuild.fails(fmt.Sprintf(`waltz dead copy --view books --db '%s' --to-db "$DB"`, s.db))

	require.Contains(t, out, "has passed the discarded transactions 0:1")
	require.Empty(t, in.discards())
}

func TestASecondVersionInheritsDiscards(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s, last := withDiscard(t)
	s.exec(`DELETE FROM entries`)
	o := options()
	o.Version = 2
	o.OwnTables = true

	s.start(o, on(paid), on(refunded)).reaches(last)

	require.Equal(t, []int{1, 3}, s.amounts())
}

func TestARebuildSkipsTheDiscardsOfAnotherService(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s, last := withDiscard(t)
	other := s.beside(newSQLite(t))
	other.succeeds(`waltz migrate up --db "$DB"`)
	require.Contains(t, s.fails(`waltz dead copy --view books --db "$DB" --to-db "$DB"`), "are the same")

	out := other.succeeds(fmt.Sprintf(`waltz dead copy --view books --db '%s' --to-view audit --to-db "$DB"`, s.db))
	require.Contains(t, out, "has no view audit yet")

	view, err := sqlite.Open(t.Context(), s.client, other.db, applier.Options{Name: "audit"}, on(paid).sqlite, on(refunded).sqlite)
	require.NoError(t, err)
	in := &instance{view: view, t: t, output: &output{}}
	in.run().reaches(last).stop()
	require.Equal(t, []int{1, 3}, other.amounts())
}
