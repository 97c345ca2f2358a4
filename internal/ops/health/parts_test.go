package health

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/capture/capturer"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/ops/sinkfile"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/rpc/status"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

func storedErrors(ctx context.Context, t require.TestingT, address string) (tasks []string) {
	require.NoError(t, viewdb.With(address, func(db viewdb.DB) error {
		return db.State().FailureTimes(ctx, reaction.TaskPrefix("shop"), "", 100, func(task string, _ time.Time, _ int) { tasks = append(tasks, task) })
	}))
	return tasks
}

func TestReactionsOnMariaDB(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	server := dbtest.MariaDB(t)
	db := server.NewDatabase(t)
	checkEvidence(t, server.NewDatabase(t))
	checkReactions(t, db, mysql.At(db))
	db = server.NewDatabase(t)
	checkInstances(t, db, mysql.At(db))
}

func TestOnPostgreSQL(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnPostgreSQL)
	t.Parallel()
	server := dbtest.PostgreSQL(t)
	t.Run("reactions", func(t *testing.T) {
		db := server.NewDatabase(t)
		checkReactions(t, db, postgres.At(db))
	})
	t.Run("instances", func(t *testing.T) {
		db := server.NewDatabase(t)
		checkInstances(t, db, postgres.At(db))
	})
	t.Run("capture", func(t *testing.T) { checkCapture(t, server.NewDatabase(t), server.NewDatabase(t)) })
	t.Run("evidence", func(t *testing.T) { checkEvidence(t, server.NewDatabase(t)) })
	t.Run("heartbeat", func(t *testing.T) { checkCapturerHeartbeat(t, server.URL("postgres")) })
	t.Run("revoked", func(t *testing.T) { checkRevoked(t, server.NewDatabase(t), server.NewDatabase(t)) })
}

func checkCapture(t *testing.T, source, target string) {
	require.NoError(t, sqldb.Exec(t.Context(), source, "CREATE TABLE orders (id int PRIMARY KEY)", "INSERT INTO orders VALUES (1)"))
	file := filepath.Join(t.TempDir(), "totals.yaml")
	text := fmt.Sprintf("sink: totals\nsource: { postgres: %q }\ntarget: %q\nerrors: { views: fail }\nderived: [ { view: total, materialized: true, sql: SELECT count(*) AS n FROM orders } ]\n", source, target)
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	w := newWorld(t, embedded.Options{}, Source{Sink: file})
	w.await(PartCapture, Bad, "does not exist")
	w.await(PartViews, Warn, "waltz sink run")

	sink, err := sinks.Load(file, sinks.Options{})
	require.NoError(t, err)
	stop := background(t, func(ctx context.Context) { _ = sink.Run(ctx, applier.FromClient(w.client), applier.Options{}, nil) })
	w.await(PartViews, OK, "1 view")
	require.True(t, w.await(PartCapture, OK, "1 slot").Well)

	write := func(text string) { require.NoError(t, os.WriteFile(file, []byte(text), 0o600)) }
	write(strings.Replace(text, "count(*)", "max(id)", 1))
	views := partOf(w.now(), PartViews)
	require.Equal(t, Warn, views.Level)
	require.Contains(t, fmt.Sprint(views.Findings), "start it again")

	// A second instance publishes the edit and ends, and the edit is undone.
	edited, err := sinks.Load(file, sinks.Options{})
	require.NoError(t, err)
	stopEdited := background(t, func(ctx context.Context) { _ = edited.Run(ctx, applier.FromClient(w.client), applier.Options{}, nil) })
	poll.Eventually(t, func() bool {
		other, err := edited.HasOtherViews(t.Context())
		return err == nil && !other
	}, patience, often)
	stopEdited()
	write(text)
	w.await(PartViews, Warn, "Readers see other views")

	// One with a further table must wait for the first one's capturer.
	require.NoError(t, sqldb.Exec(t.Context(), source, "CREATE TABLE returns (id int PRIMARY KEY)"))
	wider, err := sinks.Parse(file, []byte(strings.Replace(text, "FROM orders", "FROM returns", 1)), sinks.Options{})
	require.NoError(t, err)
	stopWider := background(t, func(ctx context.Context) { _ = wider.Run(ctx, applier.FromClient(w.client), applier.Options{}, nil) })
	require.Eventually(t, func() bool { return strings.Contains(wider.CaptureStatus().Detail, "another instance captures") }, patience, often)
	stopWider()

	require.NoError(t, sqldb.Exec(t.Context(), source, "CREATE TABLE sales (id int PRIMARY KEY)", "DROP TABLE orders"))
	w.await(PartViews, Bad, "FROM orders")
	write(strings.Replace(text, "FROM orders", "FROM sales", 1))
	corrected := w.await(PartViews, Bad, "start it again")
	require.NotContains(t, fmt.Sprint(partOf(corrected, PartViews)), "FROM orders")
	write(text)
	stop()
	w.await(PartViews, Bad, "The sink is not running")
	v := w.await(PartCapture, Bad, "is not being read")
	require.Equal(t, "waltz sink run "+file+` --log "$LOG"`, partOf(v, PartCapture).Findings[0].Command)
}

// checkRevoked checks that a table that a shared capturer may not read is a problem of the capture.
func checkRevoked(t *testing.T, source, target string) {
	exec := func(statements ...string) { require.NoError(t, sqldb.Exec(t.Context(), source, statements...)) }
	exec("CREATE TABLE orders (id int PRIMARY KEY)", "CREATE ROLE revoked LOGIN REPLICATION PASSWORD '"+dbtest.Password+"'",
		"GRANT SELECT ON orders TO revoked", "CREATE PUBLICATION waltz_revoked FOR TABLE orders")
	file := filepath.Join(t.TempDir(), "revoked.yaml")
	const text = "sink: revoked\nsource: { postgres: %q, capture: revoked }\ntarget: %q\nerrors: { views: fail }\nderived: [ { view: total, materialized: true, sql: SELECT count(*) AS n FROM orders } ]\n"
	reader := strings.Replace(source, "//"+dbtest.User, "//revoked", 1)
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, text, reader, target), 0o600))
	w := newWorld(t, embedded.Options{}, Source{Sink: file})
	sink, err := sinks.Load(file, sinks.Options{})
	require.NoError(t, err)
	needs := sinks.NeedsOf(sink)
	shared, err := capturer.New(capturer.Options{
		Name: "revoked", Source: reader, Log: w.client, Tables: needs.Tables(), Needs: needs.Of, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	background(t, func(ctx context.Context) { _ = shared.Run(ctx) })
	background(t, func(ctx context.Context) { _ = sink.Run(ctx, applier.FromClient(w.client), applier.Options{}, nil) })
	w.await(PartViews, OK, "1 view")

	exec("REVOKE SELECT ON orders FROM revoked")
	v := w.await(PartViews, Bad, "GRANT SELECT")
	assert.NotContains(t, fmt.Sprint(v.Parts), "column")
	assert.Equal(t, Bad, partOf(v, PartCapture).Level)
	exec("GRANT SELECT ON orders TO revoked")
	w.await(PartViews, OK, "1 view")
	w.await(PartCapture, OK, "1 slot")
}

func TestAProblemOfTheCapturerIsToldOnce(t *testing.T) {
	var r sourceResult
	r.slot.value = slot{capture: "shop", source: "postgres://db"}
	r.slot.value.capturer.Problem = "no column country\n  ^"
	r.inspection.value = &Inspection{}
	require.Contains(t, capturePart([]sourceResult{r}).Findings[0].Paragraph(), "no column country\n|   ^")

	r.inspection.value.Findings = []Finding{{Level: Bad, Text: "The sink can't follow: no column country\n  ^"}}
	r.inspection.value.captureFindings = []Finding{{Level: Bad, Text: "It can't capture all."}}
	p := capturePart([]sourceResult{r})
	require.Equal(t, Bad, p.Level)
	require.Len(t, problems(p.Findings), 1)
}

func TestASourceThatIsDownIsOneProblemWithoutNumbers(t *testing.T) {
	var r sourceResult
	r.slot.value = slot{capture: "shop", source: "postgres://db", err: errors.New("connect:\n\trefused")}
	r.inspection.value = &Inspection{captureFindings: []Finding{{Level: Bad, About: "capture shop", Text: "connect: refused"}}}
	p := capturePart([]sourceResult{r})
	require.Equal(t, "1 slot, 1 not measured", p.Summary)
	require.Len(t, p.Findings, 1)
}

func TestAViewThatCannotBeCheckedIsNotCalledUnwell(t *testing.T) {
	var r sourceResult
	r.inspection.value = &Inspection{Views: []View{{Findings: []Finding{{Level: Unknown}}}, {Findings: []Finding{{Level: Unknown}, {Level: Warn}}}, {}}}
	require.Equal(t, "3 views, 1 not well, 1 not checked", viewsPart([]sourceResult{r}).Summary)
}

func TestCommandsNameTheLogIfTheFileDoesNot(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "sales.yaml")
	w := newWorld(t, embedded.Options{}, Source{Sink: file})
	for written, want := range map[string]string{"": ` --log "$LOG"`, "log: '" + w.address + "', ": ""} {
		text := "sink: sales\ntarget: sqlite://sales.db\nsource: { " + written + "record: { n: int64 } }\nviews: [ { table: sale, key: { n: d.n }, count: times } ]\n"
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		require.Equal(t, "waltz sink run "+file+want, partOf(w.now(), PartViews).Findings[0].Command)
	}
}

func TestCommandsOfASinkWorkInTheShellOfTheApplication(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file, db := filepath.Join(dir, "sales.yaml"), "sqlite://"+dir+"/sales.db"
	text := "sink: sales\ntarget: " + db + "\nsource: { log: 'waltz://127.0.0.1:1', record: { n: int64 } }\nviews: [ { table: sale, key: { n: d.n }, count: times } ]\n"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))

	for variable, want := range map[string]string{
		"WALTZ_DB=":                            "",
		"WALTZ_DB=" + db:                       "",
		"WALTZ_DB=sqlite://" + dir + "/app.db": " --db " + db,
		"WALTZ_LOG=waltz://127.0.0.1:1":        "",
		"WALTZ_LOG=waltz://localhost:1":        " --log waltz://127.0.0.1:1",
	} {
		source := Source{Sink: file, File: sinkfile.File{}, environ: []string{variable}}
		sink, err := source.Load()
		require.NoError(t, err)
		require.Equal(t, "waltz sink run "+file+want, source.withAddresses(sink, unknownLog).Command("run"))
	}
}

func TestSlotLimits(t *testing.T) {
	for text, s := range map[string]pgsource.Slot{
		"is not checked":          {HeldBytes: heldMax, LagBytes: slotLagMax, SafeBytes: new(int64(heldMax))},
		"oldest open transaction": {HeldBytes: heldMax + 1},
		"behind its source":       {LagBytes: slotLagMax + 1},
		"is lost after another":   {HeldBytes: 900 << 20, SafeBytes: new(int64(100 << 20))},
	} {
		s.Exists = true
		s.Active = true
		level, problem := slot{Slot: s, source: "postgres://db"}.problem()
		require.Equal(t, text != "is not checked", level != Unknown, text)
		require.True(t, level.Problem(), text)
		require.Contains(t, problem, text)
	}
}

func TestArchiveThatIsGone(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "archive")
	w := newWorld(t, embedded.Options{Retention: "16MiB", Archive: dir})
	w.await(PartArchive, OK, "last recovery point")
	poll.EventuallyWithT(t, func(c *assert.CollectT) {
		w.append(strings.Repeat("x", 512<<10))
		b, err := w.client.Bounds(t.Context(), 0)
		require.NoError(c, err)
		require.Positive(c, b.LocalStart)
	}, patience, often)
	require.True(t, w.await(PartArchive, OK, dir).Well)

	require.NoError(t, os.Rename(dir, dir+".away"))
	require.NoError(t, os.WriteFile(dir, nil, 0o600))
	require.Equal(t, Bad, partOf(w.now(), PartArchive).Level, "the server has cached what the last check has read")
	for range 40 {
		w.append(strings.Repeat("x", 512<<10))
	}
	w.await(PartArchive, Bad, "Trimming waits in 1 partition")
}

func TestWaitingForTheNextPackIsNormal(t *testing.T) {
	m := NewMonitor(Options{Client: new(waltz.Client)})
	defer m.Close()
	for trouble, want := range map[string]Level{status.NoTrouble: OK, "archive_behind": Warn, "archive_damaged": Bad} {
		l := &Log{Sight: WholeCluster}
		l.States = []admin.PartitionState{{Leader: &admin.Leader{TrimWaitsFor: "a reason", TrimTrouble: trouble}}}
		a := archiveState{Retention: waltz.Retention{Bytes: 1 << 30, Archive: "/mnt/archive"}}
		require.Equal(t, want, m.archivePart(result[*Log]{value: l}, result[archiveState]{value: a}).Level, trouble)
	}
}

func TestTheCommandOfAFindingDoesNotDependOnItsWording(t *testing.T) {
	m := NewMonitor(Options{ClusterFlags: "--zk 'z/a b'", TLSFlags: " --tls-ca ca"})
	defer m.Close()
	const flags = "--zk 'z/a b' --tls-ca ca"
	l := m.fromCluster(adminrpc.Survey{Status: admin.Status{
		Replicas: 1,
		Storages: []admin.StorageStatus{
			{Storage: metadata.Storage{Name: "s1"}, Problem: "gone", Stopped: true},
			{Storage: metadata.Storage{Name: "s2"}, Problem: "the certificate has expired: replace it"},
		},
		Stopped: []admin.ServerStatus{{Server: metadata.Server{Name: "a"}}},
		States: []admin.PartitionState{{
			Owner: "a", Target: []string{"s3"}, Leader: &admin.Leader{Problem: "old metadata; waltz cluster status names the command"},
			Replicas: []admin.Replica{{Storage: "s3", Problem: "damaged: repair s3", Command: "repair s3"}},
		}},
	}})
	var commands []string
	for _, f := range l.findings {
		if f.Level != Risk {
			commands = append(commands, f.Command)
		}
	}
	require.Equal(t, []string{
		"waltz cluster storage drain " + flags + " s1 && waltz cluster rebalance " + flags + " --wait",
		"waltz cluster status " + flags,
		"waltz cluster forget-server " + flags + " a",
		"waltz server run --zk 'z/a b' <the TLS flags of the server>",
		"waltz cluster status " + flags,
		"repair s3 --tls-ca ca",
		"waltz cluster rebalance " + flags + " --replicas 3",
		"", // no second server
	}, commands)
	require.Equal(t, "damaged:", l.findings[5].Text)
}

func TestAnAddressWithASecretBecomesAVariable(t *testing.T) {
	require.Equal(t, "--db sqlite:///a.db", dbFlag(viewdb.Place{Address: "sqlite:///a.db"}))
	require.Equal(t, `--db "$DB"`, dbFlag(viewdb.Place{Address: "postgres://db/app?password=secret"}))
	require.Equal(t, `--db "$DB_V2"`, dbFlag(viewdb.Place{Address: "mysql://app:secret@db/app", Version: 2}))
}

func TestCallersShareAProbeAndDoNotWaitForASlowOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRunner(time.Minute)
		defer r.close()
		var p probe[int64]
		var checks atomic.Int64
		var slow atomic.Bool
		get := func() (int64, error) {
			return p.get(t.Context(), r, time.Second, func(ctx context.Context) (int64, error) {
				if slow.Load() {
					<-ctx.Done()
				}
				return checks.Add(1), ctx.Err()
			})
		}
		var callers sync.WaitGroup
		for range 100 {
			callers.Go(func() {
				n, err := get()
				assert.NoError(t, err)
				assert.EqualValues(t, 1, n)
			})
		}
		callers.Wait()

		slow.Store(true)
		time.Sleep(restMin)
		began := time.Now()
		for range 3 {
			n, err := get()
			require.NoError(t, err)
			require.EqualValues(t, 1, n, "a recent result stands in")
		}
		require.Equal(t, time.Second, time.Since(began), "only the first caller waits")
		time.Sleep(staleAfter)
		_, err := get()
		require.ErrorIs(t, err, ErrPending)
		time.Sleep(time.Minute - staleAfter - time.Second/2)
		_, err = get()
		require.EqualError(t, err, "no answer within 1m0s")
		require.EqualValues(t, 2, checks.Load())
	})
}
