package sinks

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// killedVariable has the address of the database, in the process that is to be killed.
const killedVariable = "WALTZ_TEST_PUBLISH_DB"

// seen returns the rows of the views that exist.
func (r report) seen() string {
	var all []string
	for _, name := range []string{"sales", "summed", "added"} {
		if regexp.MustCompile(`\b` + name + `\b`).MatchString(r.views()) {
			all = append(all, name+": "+r.ask("SELECT * FROM "+name))
		}
	}
	return strings.Join(all, "; ")
}

// The first start runs in another process, which gets SIGKILL before its first statement that writes, then
// before its second one, and so on. Readers see all views or none, and the next start finishes.
func TestKilledFirstStart(t *testing.T) {
	testrun.Long(t)
	sink := func(r report) *Sink { return r.sink(1, plainSum, "summed: SELECT count(*) AS shops FROM sales") }
	const all = "sales: ; summed: 0"
	if db := os.Getenv(killedVariable); db != "" {
		r := newReport(t, db)
		require.NoError(t, r.start(sink(r)))
		return
	}
	onServers(t, func(r report) {
		outcomes := map[string]bool{}
		step := int64(1)
		if r.on("mysql") && testrun.Short() {
			step = 3
		}
		for n, killed := int64(1), true; killed; n += step {
			require.NoError(r, r.build(r.sink(1, tenfold)).DropAll(r.Context()))
			killed = r.killBefore(t.Name(), n)
			seen := r.seen()
			require.Contains(r, []string{"", all}, seen, "statement %d", n)
			outcomes[seen] = true

			r.exec("DELETE FROM waltz_schema_lock") // in place of waiting for its lease
			require.NoError(r, r.start(sink(r)), "statement %d", n)
			require.Equal(r, all, r.seen(), "statement %d", n)
			require.NotContains(r, r.views(), "waltz_", "statement %d", n)
			require.NoError(r, sink(r).DropAll(r.Context()))
		}
		require.Len(r, outcomes, 2)
	})
}

var writing = regexp.MustCompile(`(CREATE|DROP|RENAME) (TABLE|VIEW|OR)|(UPDATE|INTO) waltz_sinks |UPDATE waltz_schema_lock SET owner = ''`)

// killBefore runs a test in another process, and kills it when it sends its nth statement that writes. The
// database does not get that one. It reports false if the process has fewer.
func (r report) killBefore(test string, n int64, variables ...string) bool {
	ctx, kill := context.WithCancel(r.Context())
	defer kill()
	var sent atomic.Int64
	address, stop := dbtest.Intercept(r, r.db, func(piece []byte) bool {
		if writing.Match(piece) && sent.Add(1) == n {
			kill()
		}
		return ctx.Err() == nil
	})
	child := exec.CommandContext(ctx, os.Args[0], "-test.run=^"+test+"$")
	child.Env = slices.Concat(os.Environ(), variables, []string{killedVariable + "=" + address})
	output, err := child.CombinedOutput()
	stop()
	if sent.Load() < n {
		require.NoError(r, err, string(output))
	}
	return sent.Load() >= n
}
