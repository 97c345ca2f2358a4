package e2e

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// seatsOn starts examples/seats with nothing but two variables.
func seatsOn(t testing.TB, log, db string) *instance {
	i := example(t, "seats")
	i.env = []string{"WALTZ_LOG=" + log, "WALTZ_DB=" + db}
	i.launch()
	eventually(t, "the service is ready", func() bool {
		return callHTTP(t.Context(), "GET", i.url+"/readyz", "", "").status == http.StatusOK
	})
	return i
}

func bookSeat(t testing.TB, i *instance, seat string, customer int) int {
	body := fmt.Sprintf(`{"Seat":%q,"Customer":%d}`, seat, customer)
	return final(t.Context(), t, []*instance{i}, "POST", "/bookings", fmt.Sprint(seat, customer), body).status
}

func TestTheReadmesServiceRunsOnAClusterAndEachDatabase(t *testing.T) {
	testrun.Long(t)
	cluster := startServers(t, 2)
	want := http.StatusOK
	for n, system := range dbtest.Systems() {
		i := seatsOn(t, cluster.Address, tpccDatabase(t, system))
		require.Equal(t, want, bookSeat(t, i, "A1", n+1), system)
		require.Equal(t, http.StatusOK, bookSeat(t, i, system, 1))
		terminate(t, i)
		want = http.StatusConflict
	}
}

func TestTheReadmesServiceIsBackedUpAndReplacedWhileItRuns(t *testing.T) {
	testrun.Long(t)
	dir := t.TempDir()
	log, db := "file://"+dir+"/log", "sqlite://"+dir+"/seats.db"
	succeeds := func(args ...string) {
		stdout, stderr, code := output(t, command(t, "./cmd/waltz"), args...)
		require.Zero(t, code, "%s\n%s", stdout, stderr)
	}
	first := seatsOn(t, log, db)
	second := seatsOn(t, log, db)
	require.Equal(t, http.StatusOK, bookSeat(t, first, "A1", 1))
	succeeds("status", "--log", log, "--db", db)
	backup := filepath.Join(dir, "backup")
	start(t, "backup", nil, command(t, "./cmd/waltz"), "backup", "run", "--follow", "--interval", "10ms", "--log", log, "--to", backup)
	var copied string
	backupHas := func(seat string) bool {
		copied = filepath.Join(t.TempDir(), "log")
		output(t, command(t, "./cmd/waltz"), "restore", "--from", backup, "--until", "complete", "--dir", copied)
		stdout, _, _ := output(t, command(t, "./cmd/waltz"), "log", "read", "--log", "file://"+copied)
		return strings.Contains(stdout, `"`+seat+`"`)
	}
	eventually(t, "the backup follows the first instance", func() bool { return backupHas("A1") })

	first.process.kill()
	require.Equal(t, http.StatusConflict, bookSeat(t, second, "A1", 2))
	require.Equal(t, http.StatusOK, bookSeat(t, second, "A2", 2))
	eventually(t, "the backup follows the second instance", func() bool { return backupHas("A2") })
	restored := seatsOn(t, "file://"+copied, "sqlite://"+dir+"/rebuilt.db")
	require.Equal(t, http.StatusConflict, bookSeat(t, restored, "A2", 3))
	terminate(t, second, restored)
}
