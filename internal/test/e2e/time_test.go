package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// TestTimersSchedulesAndFanOutsSurviveKills runs two instances of testdata/rent, while they are
// killed and lose their databases. Each timer, instant and row has one outcome.
func TestTimersSchedulesAndFanOutsSurviveKills(t *testing.T) {
	testrun.Long(t)
	const flats, towerFlats, inspections, years = 400, 300, 2, 3
	log := newServer(t, 3)
	program := command(t, "./internal/test/e2e/testdata/rent")
	launch := func(args ...string) *child {
		return start(t, "rent", nil, program, append([]string{log.url(), filepath.Join(t.TempDir(), "rent.db")}, args...)...)
	}

	// The log says that the schedule began some years ago, so their instants were missed.
	schedule := &reaction.Schedule{Expression: "@yearly", Zone: "UTC", After: time.Now().AddDate(-years, 0, 0)}
	record := reaction.Record{Step: reaction.Scheduled, Service: "rent", Reaction: "year", Schedule: schedule}
	key := reaction.Lane{Service: "rent", Reaction: "year"}.ScheduleKey(0)
	client := log.client(waltz.Options{})
	defer client.Close()
	_, err := client.Append(t.Context(), 0, waltz.Transaction{Header: reaction.Header, Data: record.Data(), Key: key})
	require.NoError(t, err)

	counts := map[string]int{}
	seen := map[string]bool{}
	enter := func(kind string, c waltz.Committed) {
		require.False(t, strings.HasPrefix(c.Key, "waltz.aside:"), c.Key)
		if kind != "" {
			what, _, _ := strings.Cut(string(c.Data), `"Next"`)
			require.False(t, seen[what], "%s %s comes twice", kind, what)
			seen[what] = true
			counts[kind]++
		}
	}
	tail := newTail(t, log.url(), enter, "built", "inspected", "year begun", "billed")
	builder := launch("build")
	tail.until("the flats are built", func() bool { return counts["built"] == 4 })
	builder.kill()

	want := map[string]int{"built": 4, "inspected": flats * inspections, "year begun": years, "billed": years * towerFlats}
	total := 4 + want["inspected"] + years + want["billed"]
	const kills = 4
	instances := []*child{launch(), launch()}
	for n := range kills {
		tail.until(fmt.Sprint("progress before kill ", n), func() bool { return len(seen) > (n+1)*total/(kills+2) })
		for i := range instances {
			if n%2 == 1 || i == n/2 { // in turn one and both
				instances[i].kill()
				instances[i] = launch()
			}
		}
		tail.read()
		t.Log("at a kill:", counts)
	}
	tail.until("all is done", func() bool { return len(seen) >= total })
	tail.read()
	require.Equal(t, want, counts)
}
