package releases

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/viewtuning"
	"github.com/waltz-log/waltz/waltz"
)

const overlapWarning = "another view has applied the same kinds"

// fillAs applies the amount 1 with a view of some name, as another process would have. This process never opens that name.
func (s *site) fillAs(name string, o applier.Options) waltz.ID {
	id := s.put(paid, 1)
	o.Name = "filler"
	s.start(o, on(paid)).reaches(id).stop()
	s.exec(`UPDATE waltz_high_water_marks SET name = '`+name+`' WHERE name = 'filler'`, `UPDATE waltz_view_kinds SET name = '`+name+`' WHERE name = 'filler'`)
	return id
}

func TestARenamedViewNeverBegins(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, system string) {
		s := newSite(t, newDatabase(t, system))
		s.fillAs("former", options())

		for range 2 {
			in := s.start(options(), on(paid), on(refunded))
			in.says(overlapWarning)
			require.Equal(t, applier.StateIdle, in.Status()[0].State)
			in.stop()
		}

		require.Equal(t, []int{1}, s.amounts())
	})
}

func TestTheStatusSaysHowToUndoARefusedRename(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newServedSite(t, newSQLite(t))
	s.fillAs("former", options())

	err := <-s.start(options(), on(paid)).ended

	require.ErrorIs(t, err, applier.ErrSecondView)
	require.ErrorContains(t, err, `keep Options.Name "former"`)
	status := s.fails(`waltz status --log "$LOG" --db "$DB" --timeout 2m`)
	require.Contains(t, status, "waltz view drop books --version 1")
	require.NotContains(t, status, "dead discard")

	s.succeeds(`waltz view drop books --version 1 --idle 0s --db "$DB"`)
	s.start(applier.Options{Name: "former"}, on(paid)).reaches(s.put(paid, 2))
	s.status().TurnsGreen()
	require.Equal(t, []int{1, 2}, s.amounts())
}

func TestStartAfterLetsAViewBeginOnlyBeyondItsFormerName(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	early := s.put(refunded, 5)
	last := s.fillAs("former", options())
	startAfter := func(name string, mark waltz.ID) *instance {
		in, err := s.open(applier.Options{Name: name}, on(paid))
		require.NoError(t, err)
		starter := in.view.(interface {
			StartAfter(context.Context, waltz.Partition, waltz.ID) error
		})
		require.NoError(t, starter.StartAfter(t.Context(), 0, mark))
		return in.run()
	}

	for range 2 {
		in := startAfter("early", early)
		in.says(overlapWarning)
		require.Equal(t, applier.StateIdle, in.Status()[0].State)
		in.stop()
	}
	startAfter("late", last).reaches(s.put(paid, 2))

	require.Equal(t, []int{1, 2}, s.amounts())
}

func TestOneProcessMayRunANewViewBeforeItOpensTheOldOne(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	last := s.fillAs("old", options())
	added := s.start(options(), on(paid))
	added.says(overlapWarning)

	s.start(applier.Options{Name: "old"}, on(paid))

	added.reaches(last)
}

func TestOneProcessMayOpenItsViewsInTurn(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	last := s.put(paid, 1)
	s.start(applier.Options{Name: "first"}, on(paid)).reaches(last).stop()

	in := s.start(options(), on(paid)).reaches(last)

	require.Empty(t, in.output.String())
}

func TestOtherViewsMayBeginBesideAView(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	last := s.fillAs("former", options())

	s.start(applier.Options{Name: "own", OwnTables: true}, on(paid)).reaches(last)
	s.start(applier.Options{Name: "other_kind"}, on(refunded)).reaches(last)
	s.start(applier.Options{Name: "hosted", Internal: viewtuning.Options{Hosted: true}}, on(paid)).reaches(last)

	otherLog := *s
	otherLog.client = newServedSite(t, newSQLite(t)).client
	otherLog.start(options(), on(paid)).reaches(otherLog.put(paid, 2))
}

func TestAViewMayBeginBesideAServiceOrSink(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	s.start(applier.Options{Name: "creates_tables"}, on(refunded)).stop()
	last := s.fillAs("sink", applier.Options{Internal: viewtuning.Options{Hosted: true}})

	in := s.start(options(), on(paid)).reaches(last)

	require.Empty(t, in.output.String())
}

func TestAnExistingPairOnlyWarns(t *testing.T) {
	t.Parallel()
	s := newServedSite(t, newSQLite(t))
	s.start(options(), on(paid)).stop()
	last := s.fillAs("other", options())

	s.start(options(), on(paid)).reaches(last).says(overlapWarning)
}

func TestTheStatusNamesTheViewThatHasPassedAFormerName(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newServedSite(t, newSQLite(t))
	s.fillAs("former", options())
	s.start(applier.Options{OwnTables: true}, on(paid)).reaches(s.put(paid, 2))
	s.exec(`UPDATE waltz_high_water_marks SET updated_at = updated_at - 3600000 WHERE name = 'former'`)

	status, _ := s.shell(`waltz status --log "$LOG" --db "$DB"`)

	require.Contains(t, status, "Dropping a name repairs nothing")
	require.Contains(t, s.fails(`waltz view drop former --version 1 --idle 0s --db "$DB"`), "every transaction twice")
}

func TestADroppedVersionNeverAppliesTheLogAgain(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, system string) {
		s := newServedSite(t, newDatabase(t, system))
		s.start(options(), on(refunded))
		o := applier.Options{Version: 2, OwnTables: true}
		last := s.put(paid, 1)
		running := s.start(o, on(paid)).reaches(last)

		require.Contains(t, s.fails(`waltz view drop books --version 2 --idle 0s --db "$DB"`), "an instance may still run it")
		require.Contains(t, s.succeeds(`waltz view drop books --version 2 --force --db "$DB"`), "--tables-empty")

		const remedy = "waltz view drop books --version 2 --tables-empty"
		require.ErrorContains(t, <-running.ended, remedy)
		_, err := s.open(o, on(paid))
		require.ErrorIs(t, err, applier.ErrInconsistent)
		require.ErrorContains(t, err, remedy)
		require.NotContains(t, s.succeeds(`waltz status --log "$LOG" --db "$DB" --timeout 2m --output json`), `"version":2`)

		s.exec(`DELETE FROM entries`)
		s.succeeds(remedy + ` --db "$DB"`)
		s.start(o, on(paid)).reaches(last)
		require.Equal(t, []int{1}, s.amounts())
	})
}

func TestDroppingAFormerNameLetsNoOtherNameBegin(t *testing.T) {
	t.Parallel()
	s := newServedSite(t, newSQLite(t))
	last := s.fillAs("former", options())
	s.succeeds(`waltz view drop former --version 1 --force --db "$DB"`)

	for _, o := range []applier.Options{options(), {Name: "former", Version: 2}} {
		in := s.start(o, on(paid))
		in.says(overlapWarning)
		require.Equal(t, applier.StateIdle, in.Status()[0].State)
		in.stop()
	}

	s.exec(`DELETE FROM entries`)
	s.succeeds(`waltz view drop former --version 1 --tables-empty --db "$DB"`)
	s.start(options(), on(paid)).reaches(last)
	require.Equal(t, []int{1}, s.amounts())
}

func TestTheStatusSaysHowToBeginAfterADrop(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const remedy = "waltz view drop former --version 1 --tables-empty"
	s := newServedSite(t, newSQLite(t))
	last := s.fillAs("former", options())
	s.succeeds(`waltz view drop former --version 1 --force --db "$DB"`)

	status := s.fails(`waltz status --log "$LOG" --db "$DB" --timeout 2m`)
	require.Contains(t, status, remedy)
	require.NotContains(t, status, "Is the address right?")

	require.ErrorIs(t, <-s.start(options(), on(paid)).ended, applier.ErrSecondView)
	status = s.fails(`waltz status --log "$LOG" --db "$DB" --timeout 2m`)
	require.Contains(t, status, remedy)
	require.NotContains(t, status, "former name")

	s.exec(`DELETE FROM entries`)
	s.succeeds(remedy + ` --db "$DB"`)
	s.start(options(), on(paid)).reaches(last)
	s.status().TurnsGreen()
}
