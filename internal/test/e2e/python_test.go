package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// pythonTheatre is a theatre with examples/python as the second seller.
type pythonTheatre struct {
	*theatre
	python *child
}

const pythonCustomer = 1<<53 + 1 // a float can't hold it

func (th *pythonTheatre) startPython() {
	env := []string{"WALTZ_URL=" + th.relay, "PYTHONUTF8=1"}
	th.python = start(th.T, "seats.py", env, "python3", exampleDir(th.T, "python")+"/seats.py", th.dir+"/python.db")
}

// askPython gives the Python seller a customer. The function waits for the answer, which is nil if the
// seat is taken.
func (th *pythonTheatre) askPython(seat string) (answer func() *sale) {
	before, _ := th.python.have()
	_, err := fmt.Fprintf(th.python.stdin, "%s %d\n", seat, pythonCustomer)
	require.NoError(th, err)
	return func() *sale {
		th.python.count(th, len(before)+1)
		lines, _ := th.python.have()
		var result struct {
			Seat, Declined string
			ID             int64 `json:"transaction_id"`
		}
		require.NoError(th, json.Unmarshal([]byte(lines[len(before)]), &result))
		require.Equal(th, seat, result.Seat)
		if result.Declined != "" {
			require.Contains(th, result.Declined, "has this seat")
			return nil
		}
		return &sale{result.ID, pythonCustomer}
	}
}

// race lets both sellers try one seat at about the same time. In every sixth race, a process is killed meanwhile.
// usual is how long the Python seller needs for a sale.
func (th *pythonTheatre) race(n int, r *rand.Rand, usual time.Duration) {
	seat := fmt.Sprintf([]string{"A%d", "%d", "Łódź %d", "row:%d", `"%d"`, "😀<%d>"}[r.IntN(6)], n)
	moment := func() time.Duration { return time.Duration(r.Int64N(int64(usual) * 3 / 2)) }
	byPython, late := th.askPython(seat), time.After(moment())
	var byGo httpAnswer
	var asking sync.WaitGroup
	defer asking.Wait()
	asking.Go(func() {
		<-late
		byGo = th.askGo(seat)
	})
	if n%6 == 0 {
		<-time.After(moment())
		switch victim := []*instance{nil, th.service, nil, th.service, th.gateway}[n/6%5]; victim {
		case nil:
			th.python.kill()
			th.noteLastWords(seat)
			th.startPython()
			byPython = th.askPython(seat)
		default:
			victim.process.kill()
			victim.launch()
		}
	}
	sold := byPython()
	asking.Wait()
	th.note(seat, sold, th.soldByGo(byGo))
}

// noteLastWords notes a sale that the Python seller has acknowledged just before it was killed.
func (th *pythonTheatre) noteLastWords(seat string) {
	lines, _ := th.python.have()
	for _, line := range lines {
		var result struct {
			Seat string
			ID   *int64 `json:"transaction_id"`
		}
		if json.Unmarshal([]byte(line), &result) == nil && result.Seat == seat && result.ID != nil {
			th.note(seat, &sale{*result.ID, pythonCustomer})
		}
	}
}

// The Python example and the Go service sell the same seats, while both and the gateway are killed.
func TestPythonSellsTheSeatsOfTheGoService(t *testing.T) {
	testrun.Long(t)
	const samples = 5
	races, seed := testrun.Size(30, 120, 3000), testrun.Size[uint64](1, 2, 3)
	th := &pythonTheatre{theatre: newTheatre(t)}
	th.startGateway()
	th.startGo()
	th.startPython()
	th.mishaps(func(seat string) *sale { return th.askPython(seat)() })
	usual := time.Hour
	for i := range samples {
		seat, began := fmt.Sprint("sample ", i), time.Now()
		th.note(seat, th.askPython(seat)())
		usual = min(usual, time.Since(began))
	}
	seats, r := len(th.acknowledged)+races, rand.New(rand.NewPCG(seed, 0))
	for n := range races {
		th.race(n, r, usual)
	}
	customers := th.judge(seats, pythonCustomer)
	th.python.finish(th)
	require.Equal(th, customers, th.seatsIn("python.db", "seats"))
}

// The example stays correct on PostgreSQL, where each statement of a transaction has a snapshot of its own.
func TestPythonOnPostgreSQL(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	th := newTheatre(t)
	th.startGateway()
	psql := filepath.Join(filepath.Dir(dbtest.Pgbench(t)), "psql")
	env := []string{"WALTZ_URL=" + th.gateway.url, "PYTHONPATH=" + exampleDir(th.T, "python"), "PYTHONDONTWRITEBYTECODE=1"}
	python := start(t, "read_committed.py", env, "python3", "testdata/read_committed.py", psql, servers.PostgreSQL(t).NewDatabase(t))
	python.count(t, 2)
	require.Len(t, th.log.logs()[0], 1, "the seat is sold once")
	python.wait(t)
	lines, _ := python.have()
	require.Equal(t, []string{"read committed", "customer 18 has this seat", "the rival waits"}, lines)
}
