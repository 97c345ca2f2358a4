package failover

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

var commands testrun.Programs

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "bank" {
		if err := runBank(os.Args[2:]); err != nil {
			fmt.Fprintln(os.Stderr, "bank:", err)
			os.Exit(1)
		}
		return
	}
	if len(os.Args) > 1 && os.Args[1] == "club" {
		os.Args = os.Args[1:]
		runClub()
	}
	if len(os.Args) > 1 && os.Args[1] == "tally" {
		os.Args = os.Args[1:]
		runTally()
	}
	m.Run()
	commands.Remove()
}

func TestViewsStayExactWhenTheDatabaseFailsOver(t *testing.T) {
	testrun.Long(t)
	systems := map[string]func(testing.TB) *dbtest.Pair{"postgresql": dbtest.PostgreSQLPair, "mariadb": dbtest.MariaDBPair}
	for name, newPair := range systems {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			newDrill(t, newPair(t), "race").run(t, promotion(), switchover())
		})
		for round := range testrun.Size(0, 0, 5) {
			t.Run(fmt.Sprintf("%s round %d", name, round), func(t *testing.T) {
				t.Parallel()
				ha := []string{"race", "lease"}[round%2]
				adds := []string{addsTable, addsIndex}[round/2%2]
				newDrill(t, newPair(t), ha).run(t, allFaults(adds)...)
			})
		}
	}
	for _, mode := range testrun.Size(nil, nil, []string{"session", "transaction"}) {
		t.Run("pgbouncer "+mode, func(t *testing.T) {
			t.Parallel()
			pair := dbtest.PostgreSQLPair(t)
			pair.UsePgBouncer(t, mode)
			newDrill(t, pair, "race").run(t, promotion(), switchover())
		})
	}
}

// allFaults returns one fault of each kind. Those that allow a restart are last, so that the same
// processes live through all others.
func allFaults(adds string) []fault {
	var faults []fault
	failovers := dbtest.Faults()
	for _, i := range rand.Perm(len(failovers)) {
		faults = append(faults, lasting(failovers[i]))
	}
	return append(faults, lostDeploy(adds), loadedDump())
}
