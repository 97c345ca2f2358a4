package failover

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// seatsFleet is three instances of examples/seats.
type seatsFleet struct {
	all     []*program
	metrics map[*program]string // URLs
}

func seatsVariables(log, db string) []string {
	return []string{"WALTZ_LOG=" + log, "WALTZ_DB=" + db, "WALTZ_STOP_DELAY=0"}
}

// startSeats starts all instances at once, so they race to create the log.
func startSeats(t *testing.T, address string) *seatsFleet {
	seats, err := commands.Path("./examples/seats", testrun.ProgramFlags()...)
	require.NoError(t, err)
	f := &seatsFleet{metrics: map[*program]string{}}
	for i := range 3 {
		metrics := dbtest.FreeAddress(t)
		p := spawn(t, fmt.Sprint("seats-", i+1), "/readyz", seatsVariables(address, address), seats, "--metrics-listen", metrics, "--listen")
		f.all = append(f.all, p)
		f.metrics[p] = "http://" + metrics + "/metrics"
	}
	for _, p := range f.all {
		p.awaitReady(t)
	}
	return f
}

func (f *seatsFleet) except(p *program) []*program {
	return slices.DeleteFunc(slices.Clone(f.all), func(other *program) bool { return other == p })
}

// owner returns the instance that serves the log's partition.
func (f *seatsFleet) owner(t *testing.T) *program {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var owners []*program
	require.NoError(t, until(ctx, func() bool { return true }, func(ctx context.Context) error {
		owners = nil
		for _, p := range f.all {
			text, err := get(ctx, f.metrics[p])
			if err != nil {
				return err
			}
			if bytes.Contains(text, []byte(`waltz_server_open{partition="0"} 1`)) {
				owners = append(owners, p)
			}
		}
		if len(owners) != 1 {
			return errors.New("the metrics do not show exactly one owner")
		}
		return nil
	}))
	return owners[0]
}

// stopCleanly stops an instance, which must end with the exit code 0.
func stopCleanly(t *testing.T, p *program) {
	t.Helper()
	p.stop(t)
	require.True(t, p.State().Success(), "%s has ended with %s", p.name, p.State())
}
