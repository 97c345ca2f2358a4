package killtest

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// stageOf returns the stages in turn.
func stageOf(round int) driver.Stage { return driver.Stage(round % int(driver.StageCommitted+1)) }

// KilledAtEveryStage kills the process with SIGKILL at every stage and at random moments, again and
// again on the same database. After each time, the view must be exactly what its marks say. At the
// end, it has everything.
func (d Database[Tx, S]) KilledAtEveryStage(t *testing.T) {
	address, db := d.empty(t)
	HitTables(t, db)
	all := slices.Repeat([]int64{Transactions - 1}, Partitions)
	rng := rand.New(rand.NewPCG(1, 2))
	for killed, fresh := 0, true; killed < testrun.Size(4, 24, 1200); {
		v := Victim{Address: address, Stage: stageOf(killed), At: 1 + rng.IntN(6)}
		if v.Stage == driver.StageStatement {
			v.At = 1 + rng.IntN(80)
		}
		if d.kill(t, db, v) {
			ExactHits(t, db, Partitions)
			killed, fresh = killed+1, false
			continue
		}
		require.False(t, fresh, "the whole log was applied without stage %d", v.Stage)
		require.Equal(t, all, ExactHits(t, db, Partitions))
		ForgetHits(t, db)
		fresh = true
	}
	require.False(t, d.kill(t, db, Victim{Address: address}))
	require.Equal(t, all, ExactHits(t, db, Partitions))
}
