package contexts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/statustest"
)

// sinkFile adds amounts, so an event that is applied twice shows.
const sinkFile = `
sink: turnover
source:
  log: %s
  kinds:
    credit: { request: int64, amount: int64 }
    debit: { request: int64, amount: int64 }
  ignore: ["support.*"]
target: %s
batch: { bytes: %d }
views:
  - table: turnover
    key: [request]
    rules:
      - { kind: credit, key: { request: d.request }, add: { amount: d.amount } }
      - { kind: debit, key: { request: d.request }, add: { amount: -d.amount } }
`

// sink is waltz sink run on SQLite. It reads the two kinds that the wallets have from the start.
type sink struct {
	*process.Child
	file, db string
	status   *statustest.Status
	model    *sinkModel
}

func (d *drill) newSink() *sink {
	s := &sink{file: filepath.Join(d.dir, "turnover.yaml"), db: "sqlite://" + filepath.Join(d.dir, "turnover.db"), model: newSinkModel()}
	require.NoError(d.t, os.WriteFile(s.file, fmt.Appendf(nil, sinkFile, d.log, s.db, batchBytes), 0o600))
	s.status = statustest.New(d.t, &programs, "--sink", s.file)
	return s
}

// ignoreInSink lists a new kind in the sink's file, as the manual asks. A sink that is starting may be reading the file.
func (d *drill) ignoreInSink(kind string) {
	text, err := os.ReadFile(d.sink.file)
	require.NoError(d.t, err)

	edited := strings.Replace(string(text), "ignore: [", "ignore: ["+kind+", ", 1)
	require.NoError(d.t, os.WriteFile(d.sink.file+".new", []byte(edited), 0o600))
	require.NoError(d.t, os.Rename(d.sink.file+".new", d.sink.file))
}

// startSink starts the sink, unless it runs.
func (d *drill) startSink() {
	if d.sink.Child == nil || !d.sink.Alive() {
		d.sink.Child = d.spawn(filepath.Join(d.dir, d.name("sink")), d.waltz, "sink", "run", d.sink.file)
	}
}

func (d *drill) stopSink() {
	require.NoError(d.t, d.sink.Stop(d.patient(), syscall.SIGTERM))
}

// replaceSink runs the command that the status has printed for new tables.
func (d *drill) replaceSink(f health.Finding) {
	require.Equal(d.t, health.Bad, f.Level)

	d.mustRun(nil, "sh", "-uc", f.Command)
	d.sink.model = newSinkModel()
}

// sinkRows waits until the sink has reached the end of the log, and returns its amounts by request.
func (d *drill) sinkRows() map[int64]int64 {
	d.mustRun(nil, d.waltz, append([]string{"sink", "wait", d.sink.file}, d.logEnds()...)...)

	db, err := sqldb.Open(d.sink.db)
	require.NoError(d.t, err)
	defer db.Close()
	rows, err := db.QueryContext(d.t.Context(), "SELECT request, amount FROM turnover")
	require.NoError(d.t, err)
	defer rows.Close()

	amounts := map[int64]int64{}
	for rows.Next() {
		var request, amount int64
		require.NoError(d.t, rows.Scan(&request, &amount))
		amounts[request] = amount
	}
	require.NoError(d.t, rows.Err())
	return amounts
}
