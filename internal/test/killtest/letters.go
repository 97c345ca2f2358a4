package killtest

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// KilledWithLetters kills the process with SIGKILL at every stage, while there are dead letters and
// some are retried. Each transaction up to the mark must be either applied or a letter. At the end,
// each key has all of its transactions, in order.
func (d Database[Tx, S]) KilledWithLetters(t *testing.T) {
	for seed := range testrun.Size[uint64](1, 1, 60) { // a log is used up after some 20 kills
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { d.killedWithLetters(t, seed) })
	}
}

func (d Database[Tx, S]) killedWithLetters(t *testing.T, seed uint64) {
	address, db := d.empty(t)
	execute(t, db,
		"CREATE TABLE admitted (turn "+d.Serial+" PRIMARY KEY, id bigint NOT NULL UNIQUE, slot bigint NOT NULL)",
		"CREATE TABLE obstacles (id bigint PRIMARY KEY)", "INSERT INTO obstacles VALUES (9), (40), (41), (200), (205), (333)")
	rng := rand.New(rand.NewPCG(7, 7+seed))
	killed, rounds := 0, testrun.Size(4, 24, 24)
	for round := 0; ; round++ {
		v := Victim{Address: address, Letters: true, Stage: stageOf(round)}
		if round < rounds {
			v.At = 1 + rng.IntN(25)
		}
		if d.kill(t, db, v) {
			killed++
		}
		if letters := appliedOrLetter(t, db); round >= rounds && letters == 0 {
			break
		}
		interfere(t, db, round)
	}
	require.GreaterOrEqual(t, killed, rounds/3)
	require.Equal(t, int64(Transactions), count(t, db, "SELECT count(*) FROM admitted"))
}

// admit returns a handler that fails while a transaction has an obstacle. Each transaction changes
// one of seven keys.
func (d Database[Tx, S]) admit() applier.Handler[Tx] {
	key := func(r waltz.Record[Hit]) int64 { return int64(r.ID) % 7 }
	return applier.Keyed(applier.On(HitKind, func(ctx context.Context, tx Tx, r waltz.Record[Hit]) error {
		return d.Exec(ctx, tx, "INSERT INTO admitted (id, slot) VALUES (NULLIF(?, (SELECT id FROM obstacles WHERE id = ?)), ?)", int64(r.ID), int64(r.ID), key(r))
	}), func(r waltz.Record[Hit]) []string { return []string{fmt.Sprint(key(r))} })
}

// interfere asks for a retry of all dead letters. In some rounds, it removes an obstacle first.
func interfere(t *testing.T, db *sql.DB, round int) {
	t.Helper()
	if (round+1)%testrun.Size(1, 3, 3) == 0 {
		execute(t, db, fmt.Sprint("DELETE FROM obstacles WHERE id = ", count(t, db, "SELECT coalesce(min(id), -1) FROM obstacles")))
	}
	execute(t, db, "UPDATE waltz_dead_letters SET state = 'retry' WHERE state = 'dead'", "UPDATE waltz_high_water_marks SET epoch = epoch + 1")
}

// appliedOrLetter checks the view, and returns the number of letters.
func appliedOrLetter(t *testing.T, db *sql.DB) int64 {
	t.Helper()
	mark := count(t, db, "SELECT coalesce(max(high_water_mark), -1) FROM waltz_high_water_marks")
	applied, letters := count(t, db, "SELECT count(*) FROM admitted"), count(t, db, "SELECT count(*) FROM waltz_dead_letters")
	require.Equal(t, mark+1, applied+letters, "%d applied, %d letters", applied, letters)
	require.Zero(t, count(t, db, "SELECT count(*) FROM admitted JOIN obstacles USING (id)"))
	require.Zero(t, count(t, db, "SELECT count(*) FROM admitted JOIN waltz_dead_letters ON id = transaction_id"))
	require.Zero(t, count(t, db, "SELECT count(*) FROM admitted a JOIN admitted b ON a.slot = b.slot AND a.turn < b.turn AND a.id > b.id"), "each key in its order")
	return letters
}
