package e2e

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// TestTimersSchedulesAndFanOutsSurviveKills runs two instances of testdata/rent, while they are
// killed and lose their databases. Each timer, instant, row and effect has one outcome.
func TestTimersSchedulesAndFanOutsSurviveKills(t *testing.T) {
	testrun.Long(t)
	const flats, towerFlats, inspections, years = 400, 300, 2, 3
	log := newServer(t, 3)
	program := command(t, "./internal/test/e2e/testdata/rent")
	seen := map[string]bool{}
	var provider paymentProvider
	launch := func(args ...string) *child {
		args = append([]string{provider.serve(t, maps.Clone(seen))}, args...)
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
	enter := func(kind string, c waltz.Committed) {
		require.False(t, strings.HasPrefix(c.Key, "waltz.aside:"), c.Key)
		if kind != "" {
			what, _, _ := strings.Cut(string(c.Data), `"Next"`)
			require.False(t, seen[what], "%s %s comes twice", kind, what)
			seen[what] = true
			counts[kind]++
		}
	}
	tail := newTail(t, log.url(), enter, "built", "inspected", "year begun", "billed", "charged")
	builder := launch("build")
	tail.until("the flats are built", func() bool { return counts["built"] == 4 })
	builder.kill()

	want := map[string]int{"built": 4, "inspected": flats * inspections, "year begun": years, "billed": years * towerFlats}
	want["charged"] = want["billed"]
	total := 4 + want["inspected"] + years + want["billed"] + want["charged"]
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

// paymentProvider checks the calls of an effect. It never answers the first one, so that a kill
// cuts it off, and it fails the first attempt of some others.
type paymentProvider struct {
	keys, bills sync.Map // each by the other
	count       atomic.Int64
}

// serve returns the provider's address for one process. done has the outcomes from before its start.
func (p *paymentProvider) serve(t *testing.T, done map[string]bool) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return // the caller was killed
		}
		bill := string(body)
		key := r.Header.Get("Idempotency-Key")

		firstKey, repeated := p.keys.LoadOrStore(bill, key)
		firstBill, _ := p.bills.LoadOrStore(key, bill)
		assert.Equal(t, firstKey, key, "%s is charged twice", bill)
		assert.Equal(t, firstBill, bill, "two bills have one key")
		assert.False(t, done[bill], "%s is called again after a rebuild", bill)

		switch n := p.count.Add(1); {
		case n == 1:
			<-r.Context().Done()
		case n%20 == 0 && !repeated:
			w.WriteHeader(http.StatusBadGateway)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}
