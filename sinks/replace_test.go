package sinks

import (
	"context"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func sell(log *waltztest.Log, data string) waltz.ID {
	return log.Append(0, waltz.Transaction{Header: 1, Data: []byte(data)})
}

func (r report) replace(log *waltz.Client, s *Sink) error {
	_, err := s.Build(r.Context(), log, BuildOptions{Replace: true})
	return err
}

func (r report) versions() string {
	return r.ask("SELECT version, shown FROM waltz_sinks ORDER BY version")
}

func TestReplace(t *testing.T) {
	onReports(t, func(r report) {
		log := waltztest.New(r.T, 1)
		c := log.Client()
		sell(log, `{"shop":"north","n":5}`)
		require.NoError(r, r.replace(c, r.sink(1, plainSum, summed)))
		require.Equal(r, "1 1", r.versions())

		changed := r.sink(1, tenfold, summed)
		changed.spec.rules.Derived[0].Materialized = true
		_, err := changed.Build(r.Context(), c, BuildOptions{})
		require.ErrorContains(r, err, "waltz sink rebuild --replace")
		for range 2 {
			require.NoError(r, r.replace(c, changed))
			require.Equal(r, "10001 1", r.versions())
			require.Equal(r, "50", r.ask("SELECT * FROM summed"))
		}
		require.Contains(r, r.ask("SELECT * FROM sales__v1"), "error")

		// The file keeps its number, and works with everything.
		last := sell(log, `{"shop":"north","n":1}`)
		differences, err := changed.DryRun(r.Context(), c, 0, last, last)
		require.NoError(r, err)
		require.NotEmpty(r, differences)
		built, err := changed.Build(r.Context(), c, BuildOptions{})
		require.NoError(r, err)
		require.Equal(r, Built{Version: 10001, Applied: 1, Total: 2}, built)
		rows, err := changed.Rows(r.Context(), "summed")
		require.NoError(r, err)
		require.Len(r, rows.Rows, 1)
		checks, err := changed.Verify(r.Context(), c, 0)
		require.NoError(r, err)
		for _, check := range checks {
			require.Empty(r, check.Wrong)
		}
		require.NoError(r, changed.Check(r.Context(), 1))
		require.NoError(r, changed.Promote(r.Context()))
		require.NoError(r, changed.Pause(r.Context(), false))
		versions, err := changed.Versions(r.Context())
		require.NoError(r, err)
		require.True(r, versions[0].Same)
		require.ErrorContains(r, r.sink(1, plainSum).Check(r.Context(), 1), "version is still 1,")

		// A version that a file names stays.
		require.NoError(r, r.replace(c, r.sink(2, plainSum)))
		require.Equal(r, "2 1, 10001 0", r.versions())
	})
}

// Waltz 0.6.0 promotes a version whose rebuild was killed before it had built the indexes.
func TestARebuildAddsTheMissingIndexesOfAShownVersion(t *testing.T) {
	onServers(t, func(r report) {
		log := waltztest.New(r.T, 1)
		sell(log, `{"shop":"north","n":5}`)
		s := r.sink(1, plainSum+", indexes: [[amount]]")
		drop := "DROP INDEX sales__v1_1"
		if r.on("mysql") {
			drop += " ON sales__v1"
		}
		require.NoError(r, r.replace(log.Client(), s))
		r.exec(drop)

		_, err := s.Build(r.Context(), log.Client(), BuildOptions{})

		require.NoError(r, err)
		r.exec(drop) // it fails without the index
	})
}

func TestAReplacementThatFailsLeavesTheOldTables(t *testing.T) {
	t.Parallel()
	r := newReport(t, "sqlite://"+t.TempDir()+"/view.db")
	log := waltztest.New(t, 1)
	c := log.Client()
	sell(log, `{"shop":"north","n":100}`)
	old := r.sink(1, plainSum)
	require.NoError(t, r.replace(c, old))

	picky := r.sink(1, "add: { amount: 'd.n / (100 - d.n)' }")
	require.ErrorContains(t, r.replace(c, picky), "SINK_EVAL")
	require.ErrorContains(t, picky.Check(t.Context(), 1), "SINK050", "nobody runs the unfinished tables by mistake")

	late := r.sink(1, tenfold)
	late.spec.start.id = latest
	require.ErrorIs(t, r.replace(c, late), ErrIncomplete)
	require.Equal(t, "1 1, 20001 0", r.versions(), "the first attempt is gone")

	other := waltztest.New(t, 1).Client()
	require.ErrorIs(t, r.replace(other, r.sink(1, tenfold)), applier.ErrOtherLog)

	external := r.sink(1, tenfold)
	external.spec.file.Target.Tables.Value = "external"
	require.ErrorContains(t, r.replace(c, external), "tables: external")
	require.Equal(t, "north 100", r.ask("SELECT * FROM sales"))

	require.NoError(t, r.replace(c, r.sink(1, tenfold)), "it does not continue the version that began late")
	require.Equal(t, "north 1000", r.ask("SELECT * FROM sales"))
	require.Equal(t, "30001 1", r.versions())

	_, err := old.Build(t.Context(), other, BuildOptions{Replace: true, AllowIncomplete: true})
	require.NoError(t, err)
	require.Empty(t, r.ask("SELECT * FROM sales"))
}

// A log keeps its ID if it loses transactions in a forced repair, or if its folder is copied back.
func TestReplaceAVersionThatCannotContinue(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change string
		lost   bool
	}{
		"ahead of the log":    {"high_water_mark = 5", true},
		"another transaction": {"stamp = 1", true},
		"damaged":             {"stamp = -1", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newReport(t, "sqlite://"+t.TempDir()+"/view.db")
			log := waltztest.New(t, 1)
			client := log.Client()
			sell(log, `{"shop":"north","n":5}`)
			s := r.sink(1, plainSum)
			require.NoError(t, r.replace(client, s))
			r.exec("UPDATE sales__v1 SET amount = 99")
			r.exec("UPDATE waltz_high_water_marks SET " + c.change)
			sell(log, `{"shop":"north","n":1}`)
			if c.lost {
				require.ErrorIs(t, r.replace(client, s), ErrIncomplete)
				err := s.Run(t.Context(), applier.FromClient(client), applier.Options{}, nil)
				require.ErrorContains(t, err, "waltz sink rebuild --replace --allow-incomplete")
				require.Equal(t, "north 99", r.ask("SELECT * FROM sales"))
			}
			_, err := s.Build(t.Context(), client, BuildOptions{Replace: true, AllowIncomplete: c.lost})
			require.NoError(t, err)
			require.Equal(t, "north 6", r.ask("SELECT * FROM sales"))
			require.Equal(t, "10001 1", r.versions())
		})
	}
}

// The ID of a discarded letter may be that of another transaction now.
func TestTheDiscardsOfADivergedVersionAreNotInherited(t *testing.T) {
	t.Parallel()
	r := newReport(t, "sqlite://"+t.TempDir()+"/view.db")
	log := waltztest.New(t, 1)
	c := log.Client()
	sell(log, `{"shop":"north","n":100}`)
	s := r.sink(1, "add: { amount: 'd.n / (100 - d.n)' }")
	s.spec.file.Errors.Data.Value = "dead_letter"
	require.NoError(t, r.replace(c, s))
	r.discard(0)
	r.exec("UPDATE waltz_high_water_marks SET high_water_mark = 5")
	_, err := s.Build(t.Context(), c, BuildOptions{Replace: true, AllowIncomplete: true})
	require.NoError(t, err)
	require.Equal(t, "10001 1", r.ask("SELECT version, dead_letters FROM waltz_progress_sales"))
}

func TestReplaceBesideARunningSink(t *testing.T) {
	onReports(t, func(r report) {
		log := waltztest.New(r.T, 1)
		c := log.Client()
		ctx, stop := context.WithCancel(r.Context())
		defer stop()
		views, ended := make(chan View, 1), make(chan error, 1)
		run := func(s *Sink) {
			go func() { ended <- s.Run(ctx, applier.FromClient(c), applier.Options{}, func(v View) { views <- v }) }()
			last := sell(log, `{"shop":"north","n":1}`)
			select {
			case v := <-views:
				require.NoError(r, v.WaitFor(ctx, 0, last))
			case err := <-ended:
				require.FailNow(r, "the sink has ended", "%v", err)
			}
		}
		run(r.sink(1, plainSum))
		require.NoError(r, r.replace(c, r.sink(1, tenfold)))
		sell(log, `{"shop":"north","n":1}`)
		require.ErrorIs(r, <-ended, ErrReplaced)
		run(r.sink(1, tenfold))
		require.Equal(r, "north 30", r.ask("SELECT * FROM sales"))
		stop()
		require.NoError(r, <-ended)
	})
}

// killedLogVariable has the address of the log, in the process that is to be killed.
const killedLogVariable = "WALTZ_TEST_REPLACE_LOG"

func TestKilledReplace(t *testing.T) {
	testrun.Long(t)
	const added = "added: SELECT gross + 1 AS gross FROM sales"
	if db := os.Getenv(killedVariable); db != "" {
		c, err := waltz.Dial(t.Context(), os.Getenv(killedLogVariable), waltz.Options{})
		require.NoError(t, err)
		r := newReport(t, db)
		require.NoError(t, r.replace(c, r.sink(1, renamed, added)))
		require.NoError(t, c.Close())
		return
	}
	onServers(t, func(r report) {
		w, err := embedded.Open(r.Context(), embedded.Options{Dir: r.TempDir(), Listen: "127.0.0.1:0"})
		require.NoError(r, err)
		defer func() { require.NoError(r, w.Close(context.Background())) }()
		address := "waltz://" + w.Addr().String()
		c, err := waltz.Dial(r.Context(), address, waltz.Options{})
		require.NoError(r, err)
		defer func() { require.NoError(r, c.Close()) }()
		_, err = c.Append(r.Context(), 0, waltz.Transaction{Header: 1, Data: []byte(`{"shop":"north","n":5}`)})
		require.NoError(r, err)

		const before, after = "sales: north 5; summed: 5", "sales: north 50; added: 51"
		outcomes := map[string]bool{}
		for n, killed := int64(1), true; killed; n += int64(testrun.Size(4, 4, 1)) {
			require.NoError(r, r.replace(c, r.sink(1, plainSum, summed)))
			killed = r.killBefore(t.Name(), n, killedLogVariable+"="+address)
			seen := r.seen()
			require.Contains(r, []string{before, after}, seen, "statement %d", n)
			outcomes[seen] = true

			r.exec("DELETE FROM waltz_schema_lock") // in place of waiting for its lease
			changed := r.sink(1, renamed, added)
			require.NoError(r, r.replace(c, changed), "statement %d", n)
			require.Equal(r, after, r.seen(), "statement %d", n)
			require.Equal(r, "10001 1", r.versions(), "statement %d", n)
			require.Contains(r, r.ask("SELECT * FROM sales__v1"), "error", "statement %d", n)
			require.NoError(r, changed.DropAll(r.Context()))
		}
		require.Len(r, outcomes, 2)
	})
}

func TestNewVersionsKeepDiscards(t *testing.T) {
	onAnyReport(t, func(r report) {
		log := waltztest.New(r.T, 1)
		c := log.Client()
		for _, n := range []string{"1", "100", "2", "100", "4"} {
			sell(log, `{"shop":"north","n":`+n+`}`)
		}
		picky := func(version int, factor, policy string) *Sink { // it fails for 100
			s := r.sink(version, "add: { amount: 'd.n * "+factor+" + 0 * (1 / (100 - d.n))' }")
			s.spec.file.Errors.Data.Value = policy
			return s
		}
		require.NoError(r, r.replace(c, picky(1, "1", "dead_letter")))
		r.discard(1, 3)
		const progress = "SELECT version, dead_letters, amount FROM waltz_progress_sales, sales"

		require.NoError(r, r.replace(c, picky(1, "10", "quarantine_key")))
		require.Equal(r, "10001 0 70", r.ask(progress))
		require.Equal(r, "a mistake, a mistake", r.ask("SELECT reason FROM waltz_dead_letters"))

		// This version runs beside the active one, and has a further dead letter.
		last := sell(log, `{"shop":"north","n":100}`)
		next := picky(2, "100", "dead_letter")
		v, err := next.OpenLog(r.Context(), applier.FromClient(c), applier.Options{})
		require.NoError(r, err)
		require.NoError(r, whileRunning(r.Context(), v, func(ctx context.Context) error { return v.WaitFor(ctx, 0, last) }))
		require.NoError(r, v.Close())
		require.NoError(r, next.Promote(r.Context()))
		require.Equal(r, "2 1 700", r.ask(progress))
	})
}

// discard discards dead letters of the only version and partition.
func (r report) discard(ids ...waltz.ID) {
	letters, err := sqldb.OpenLetters(r.Context(), r.db)
	require.NoError(r, err)
	defer func() { require.NoError(r, letters.Close()) }()
	rows, err := letters.Rows(r.Context(), "sales")
	require.NoError(r, err)
	for _, id := range ids {
		found, err := letters.Discard(r.Context(), rows[0].Ref, id, "a mistake", "test")
		require.NoError(r, err)
		require.True(r, found)
	}
}

func TestRunWarnsOfARebuildThatTheDatabaseHasLost(t *testing.T) {
	t.Parallel()
	r := newReport(t, "sqlite://"+t.TempDir()+"/view.db")
	c := waltztest.New(t, 1).Client()
	require.NoError(t, r.replace(c, r.sink(1, plainSum)))
	require.NoError(t, r.replace(c, r.sink(1, tenfold)))
	var output strings.Builder
	o := applier.Options{Logger: slog.New(slog.NewTextHandler(&output, nil))}
	goBack := func(View) { r.exec("UPDATE waltz_sinks SET version = 1") }
	require.ErrorIs(t, r.sink(1, tenfold).Run(t.Context(), applier.FromClient(c), o, goBack), ErrReplaced)
	require.Contains(t, output.String(), "the database has lost a rebuild")
}

func TestAReplacedSinkLogsNoStop(t *testing.T) {
	onReports(t, func(r report) {
		log := waltztest.New(r.T, 1)
		c := log.Client()
		sell(log, `{"shop":"north","n":1}`)
		var output strings.Builder
		o := applier.Options{Logger: slog.New(slog.NewTextHandler(&output, &slog.HandlerOptions{Level: slog.LevelError}))}
		o.Hooks.Applied = func(waltz.Partition, int, waltz.ID, time.Duration) { // the next batch finds no tables
			assert.NoError(r, r.replace(c, r.sink(1, tenfold)))
			sell(log, `{"shop":"north","n":1}`)
		}
		require.ErrorIs(r, r.sink(1, plainSum).Run(r.Context(), applier.FromClient(c), o, nil), ErrReplaced)
		require.Empty(r, output.String())
	})
}
