package health

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/lab/torture/tcplink"
	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

func TestASinkThatAnEventHasEnded(t *testing.T) {
	t.Parallel()
	for _, system := range dbtest.Systems() {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			switch system {
			case "postgresql":
				checkEndedSink(t, dbtest.PostgreSQL(t).NewDatabase(t))
			case "mariadb":
				checkEndedSink(t, dbtest.MariaDB(t).NewDatabase(t))
			default:
				checkEndedSink(t, "sqlite://"+filepath.Join(t.TempDir(), "sales.db"))
			}
		})
	}
}

func checkEndedSink(t *testing.T, db string) {
	file := filepath.Join(t.TempDir(), "sales.yaml")
	text := "sink: sales\ntarget: '" + db + "'\nsource: { record: { n: int64 } }\nviews: [ { table: sale, key: { share: 10 / d.n }, count: times } ]\n"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	sink, err := sinks.Load(file, sinks.Options{})
	require.NoError(t, err)
	w := newWorld(t, embedded.Options{}, Source{Sink: file})
	w.append(`{"n":0}`)
	require.Error(t, sink.Run(t.Context(), applier.FromClient(w.client), applier.Options{}, nil))

	stopped := w.await(PartViews, Bad, "stopped before transaction 0").Findings()[0]
	require.Regexp(t, `\(SINK_EVAL\): rule sale.*, column share: .*zero`, stopped.Text)
	sent, err := json.Marshal(stopped)
	require.NoError(t, err)
	require.Contains(t, string(sent), `"transaction":"0:0"`)

	bad, err := w.client.Fetch(t.Context(), 0, []waltz.ID{0})
	require.NoError(t, err)
	require.NoError(t, w.client.DeclareKinds(t.Context(), void.Kind))
	_, err = w.client.Append(t.Context(), 0, void.Transaction(&bad[0], "sold", "mistake", "ada"))
	require.NoError(t, err)
	w.await(PartViews, Bad, "which is void now. Start it again.\nwaltz sink run "+file)

	// A rebuild repairs the tables, and starts no process.
	require.NoError(t, sqldb.Exec(t.Context(), db, "UPDATE waltz_heartbeats SET beat_at = beat_at - 60000"))
	for _, o := range []sinks.BuildOptions{{}, {Force: true}} {
		_, err = sink.Build(t.Context(), w.client, o)
		require.NoError(t, err)
		v := w.now()
		require.False(t, v.Well, Paragraphs(v.Findings()))
		require.Regexp(t, `^\nbad: .*It is not running: .*\n  waltz sink run `, Paragraphs(v.Findings()))
	}
}

func TestAFrozenLogIsSoonNotWell(t *testing.T) {
	t.Parallel()
	w := newWorld(t, embedded.Options{})
	proxy := dbtest.NewProxy(t, w.address)
	observer := new(adminrpc.Observer)
	client, err := waltz.Dial(t.Context(), proxy.URL(), waltz.Options{GRPC: []grpc.DialOption{observer.DialOption()}})
	require.NoError(t, err)
	defer client.Close()
	m := NewMonitor(Options{Client: client, Observer: observer, Timeout: time.Hour, Parts: []string{PartLog}})
	defer m.Close()
	require.True(t, m.Verdict(t.Context(), patience).Well)

	proxy.Set(tcplink.Trouble{Mute: true, Deaf: true})

	poll.Eventually(t, func() bool { return !m.Verdict(t.Context(), 0).Well }, staleAfter-time.Second, often)
}

func TestAViewWhoseLogIsDownIsNotSentToItsDeadLetters(t *testing.T) {
	t.Parallel()
	db := "sqlite://" + filepath.Join(t.TempDir(), "stock.db")
	w := newWorld(t, embedded.Options{})
	view, err := sqlite.Open(t.Context(), w.client, db, applier.Options{Name: "stock"})
	require.NoError(t, err)
	require.NoError(t, view.Close())
	m := NewMonitor(Options{LogError: os.ErrDeadlineExceeded, Timeout: patience})
	defer m.Close()

	inspection, err := m.Inspect(t.Context(), Source{DB: db}, patience)

	require.NoError(t, err)
	require.Equal(t, "waltz view check --db "+db+` --view stock --log "$LOG"`, inspection.Views[0].Findings[0].Command)
}
