package main

import (
	"fmt"
	"net/http"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// Two processes share one database for the log and the tables. They sell each seat once, and the
// second continues when the first, which serves the log, is killed.
func TestTwoInstancesOnALogInPostgreSQL(t *testing.T) {
	database := servers.PostgreSQL(t).NewDatabase(t)
	var programs testrun.Programs
	defer programs.Remove()
	file, err := programs.Path("./examples/seats", testrun.ProgramFlags()...)
	require.NoError(t, err)

	addresses := []string{dbtest.FreeAddress(t), dbtest.FreeAddress(t)}
	urls := []string{"http://" + addresses[0], "http://" + addresses[1]}
	first := start(t, []string{file, "--log", database, "--db", database, "--listen", addresses[0]}, urls[0])
	start(t, []string{file, "--log", database, "--db", database, "--listen", addresses[1]}, urls[1])

	sold := map[string]string{}
	for n := range 20 {
		seat := fmt.Sprint("A", n)
		sold[seat] = bookAtOnce(t, urls, seat)
	}
	require.NoError(t, first.Process.Kill())
	require.Error(t, first.Wait())

	status, answer := request(t, "POST", urls[1]+"/bookings", "later", `{"Seat":"B1","Customer":3}`)
	require.Equal(t, http.StatusOK, status, answer)
	for seat, booking := range sold {
		_, answer := request(t, "GET", urls[1]+"/seats/"+seat, "", "")
		require.JSONEq(t, booking, answer)
	}
}

// bookAtOnce asks two instances for the same seat, and returns the one booking that is accepted.
func bookAtOnce(t *testing.T, urls []string, seat string) string {
	var bookings [2]string
	var statuses [2]int
	var customers sync.WaitGroup
	for i, url := range urls {
		bookings[i] = fmt.Sprintf(`{"Seat":%q,"Customer":%d}`, seat, i+1)
		customers.Go(func() {
			statuses[i], _ = request(t, "POST", url+"/bookings", fmt.Sprint(seat, "-", i), bookings[i])
		})
	}
	customers.Wait()

	require.ElementsMatch(t, []int{http.StatusOK, http.StatusConflict}, statuses, seat)
	if statuses[0] == http.StatusOK {
		return bookings[0]
	}
	return bookings[1]
}
