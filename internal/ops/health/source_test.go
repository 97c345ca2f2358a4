package health

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/ops/sinkfile"
)

func TestCommandsNameTheAddressesThatAFileTakesFromVariables(t *testing.T) {
	const secret = "postgres://app:Tr0ub4dor@127.0.0.1:1/reports"
	file := filepath.Join(t.TempDir(), "sales.yaml")
	const text = "sink: daily-sales\ntarget: ${env:REPORTS_DB:-sqlite://default.db}\n" +
		"source: { log: '${env:REPORTS_LOG:-waltz://127.0.0.1:2}', record: { n: int64 } }\nviews: [ { table: sale, key: { n: d.n }, count: times } ]\n"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))

	for _, c := range []struct {
		log, db string
		environ []string
		want    string
	}{
		{"waltz://127.0.0.1:1", "sqlite:///data/reports.db", nil, "--log waltz://127.0.0.1:1 --db sqlite:///data/reports.db"},
		{secret, secret, nil, `--log "${LOG:?}" --db "${DB_OF_DAILY_SALES:?}"`},
		{secret, secret, []string{"REPORTS_DB=" + secret}, `--log "${REPORTS_DB:?}" --db "${REPORTS_DB:?}"`},
	} {
		t.Setenv("REPORTS_DB", c.db)
		o := Options{Environ: c.environ}
		o.NameLog(c.log)
		source := Source{Sink: file, File: sinkfile.File{}, environ: c.environ}
		sink, err := source.Load()
		require.NoError(t, err)

		require.Equal(t, "waltz sink rebuild "+file+" "+c.want, source.withAddresses(sink, o.LogFlags).Command("rebuild"))
	}
}

func TestCommandsNameTheDatabaseOfASinkThatCannotBeRead(t *testing.T) {
	dir := t.TempDir()
	file, db := filepath.Join(dir, "sales.yaml"), filepath.Join(dir, "sales.db")
	const text = "sink: sales\ntarget: ${env:REPORTS_DB:-sqlite://default.db}\nsource: { record: { n: int64 } }\nviews: [ { table: sale, key: { n: d.n }, count: times } ]\n"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	require.NoError(t, os.WriteFile(db, []byte("this is not a database, and never was"), 0o600))
	t.Setenv("REPORTS_DB", "sqlite://"+db)
	m := NewMonitor(Options{Timeout: patience, Sources: func() []Source { return []Source{{Sink: file, File: sinkfile.File{}}} }})
	defer m.Close()

	unreadable := partOf(m.Verdict(t.Context(), patience), PartViews).Findings[0]

	require.Equal(t, fmt.Sprintf(`waltz sink status %s --log "$LOG" --db sqlite://%s`, file, db), unreadable.Command)
}
