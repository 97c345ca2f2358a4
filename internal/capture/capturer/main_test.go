package capturer_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/capturer"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

var servers dbtest.Servers

func TestMain(m *testing.M) {
	testrun.Also(testrun.OnPostgreSQL)
	os.Exit(servers.Run(m))
}

// Each test has a server to itself: a slot's name is global, and its creation waits for all databases.
const (
	name capture.Name = "shop"
	slot string       = "waltz_shop"
)

const patience = time.Minute

// rig is a source, a log, and a reader of that log.
type rig struct {
	*testing.T
	*reader
	faults  *waltztest.Log
	url     string
	conn    *pgx.Conn
	columns map[string][]string // that the views use, by table
	options capturer.Options

	*run // the last one that was started
}

// run is a capturer that was started.
type run struct {
	capturer *capturer.Capturer
	stop     func() error
}

func newRig(t *testing.T, setup string, columns map[string][]string) *rig {
	t.Helper()
	r := rigAt(t, servers.BorrowPostgreSQL(t).NewDatabase(t), setup, columns)
	t.Cleanup(r.dropSlot)
	return r
}

func rigAt(t *testing.T, url, setup string, columns map[string][]string) *rig {
	t.Helper()
	r := &rig{T: t, url: url, columns: columns}
	r.options = capturer.Options{
		Name: name, Source: url, Poll: 100 * time.Millisecond, Heartbeat: time.Hour,
		Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	}
	r.useNewLog()
	r.conn = r.connect()
	r.exec(setup)
	return r
}

func (r *rig) useNewLog() {
	r.faults = waltztest.New(r, 1)
	r.reader = newReader(r.faults.Client())
}

func (r *rig) ctx() context.Context { return context.WithoutCancel(r.Context()) }

func (r *rig) connect() *pgx.Conn {
	r.Helper()
	conn, err := pgx.Connect(r.ctx(), r.url)
	require.NoError(r, err)
	r.Cleanup(func() { _ = conn.Close(r.ctx()) }) // its server may be gone
	return conn
}

func (r *rig) exec(sql string) {
	r.Helper()
	r.execOn(r.conn, sql)
}

func (r *rig) execOn(conn *pgx.Conn, sql string) {
	r.Helper()
	require.NoError(r, conn.PgConn().Exec(r.ctx(), sql).Close(), sql)
}

// query returns the sorted rows of a query, as [mirror.lines] does.
func (r *rig) query(sql string) []string {
	r.Helper()
	results, err := r.conn.PgConn().Exec(r.ctx(), sql).ReadAll()
	require.NoError(r, err, sql)
	lines := []string{}
	for _, row := range results[len(results)-1].Rows {
		values := make([]string, len(row))
		for i, value := range row {
			if values[i] = string(value); value == nil {
				values[i] = null
			}
		}
		lines = append(lines, strings.Join(values, "|"))
	}
	slices.Sort(lines)
	return lines
}

func (r *rig) is(condition string) bool {
	r.Helper()
	return slices.Equal(r.query("SELECT "+condition), []string{"t"})
}

// until waits for a condition, and reads the log meanwhile.
func (r *rig) until(what string, done func() bool) {
	r.Helper()
	r.await(what, func() bool {
		require.NoError(r, r.read(r.ctx()))
		return done()
	})
}

// await waits for a condition, and does not read the log.
func (r *rig) await(what string, done func() bool) {
	r.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(patience); ; <-tick.C {
		if done() {
			return
		}
		if time.Now().After(deadline) {
			r.Fatalf("gave up waiting until %s: %+v", what, r.capturer.Status())
		}
	}
}

func (r *rig) newCapturer() *capturer.Capturer {
	r.Helper()
	o := r.options
	o.Log = r.log
	columns := maps.Clone(r.columns)
	for _, table := range slices.Sorted(maps.Keys(columns)) {
		o.Tables = append(o.Tables, capture.TableName{Name: table})
	}
	o.Needs = func(c *capture.Catalog) (needs []capture.Need, err error) {
		for _, table := range o.Tables {
			t := c.Find(table)
			if t == nil || slices.ContainsFunc(columns[table.Name], func(column string) bool { return t.Column(column) == nil }) {
				err = errors.Join(err, fmt.Errorf("the view over %s does not fit", table))
				continue
			}
			needs = append(needs, capture.Need{Table: t.TableName, Columns: columns[table.Name]})
		}
		return needs, err
	}
	c, err := capturer.New(o)
	require.NoError(r, err)
	return c
}

// start starts a capturer, and waits until it says so.
func (r *rig) start() *run {
	r.Helper()
	c := r.newCapturer()
	ctx, cancel := context.WithCancel(r.ctx())
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }()
	started := &run{capturer: c, stop: sync.OnceValue(func() error {
		cancel()
		return <-ended
	})}
	select {
	case <-c.Started():
	case err := <-ended:
		cancel()
		r.Fatalf("the capturer has ended: %v", err)
	}
	r.Cleanup(func() { require.NoError(r, started.stop()) })
	r.run = started
	return started
}

// halt stops the capturer, and waits until the source has noticed.
func (r *rig) halt() {
	r.Helper()
	require.NoError(r, r.stop())
	r.untilSlotIsFree()
}

func (r *rig) untilSlotIsFree() {
	r.Helper()
	r.await("the slot is free", func() bool {
		return r.is("NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walsender' AND datname = current_database())")
	})
}

func (r *rig) dropSlot() {
	r.untilSlotIsFree()
	r.exec("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = current_database()")
}

func (r *rig) ask(request capture.Request) waltz.ID {
	r.Helper()
	data, err := json.Marshal(request)
	require.NoError(r, err)
	return r.faults.Append(capture.Partition, waltz.Transaction{Header: name.Header(capture.KindRequest), Data: data})
}

func (r *rig) flushed() capture.LSN {
	r.Helper()
	position, err := capture.ParseLSN(r.query("SELECT pg_current_wal_flush_lsn()")[0])
	require.NoError(r, err)
	return position
}

// catchUp waits until the reader is exact at the source's position.
func (r *rig) catchUp() {
	r.Helper()
	position := r.flushed()
	asked := r.ask(capture.Request{Position: position})
	r.until("the log has the source's position", func() bool {
		if r.manifest != nil && r.manifest.ID > asked && r.position < position { // a new session may not know the request
			asked = r.ask(capture.Request{Position: position})
		}
		state := r.capturer.Status().State
		return r.exact() && r.position >= position && state == capturer.Streaming
	})
}

// agree requires that the log comes to have the captured tables as the source has them.
func (r *rig) agree() {
	r.Helper()
	r.catchUp()
	require.Empty(r, r.manifest.Problem)
	require.Len(r, r.mirrors, len(r.columns))
	r.compare()
}

func (r *rig) compare() {
	r.Helper()
	for _, m := range r.mirrors {
		var names []string
		for _, number := range m.columns {
			names = append(names, pgx.Identifier{m.table.Numbered(number).Name}.Sanitize())
		}
		want := r.query(fmt.Sprintf("SELECT %s FROM %s", strings.Join(names, ", "), pgsource.Quote(m.table.TableName)))
		got := m.lines()
		require.Len(r, short(got), len(want), m.table.Name)
		for i := range want {
			require.True(r, want[i] == got[i], "%s: want %.200s, got %.200s", m.table.Name, want[i], got[i])
		}
	}
}

// short returns lines that fit into a message.
func short(lines []string) []string {
	cut := make([]string, len(lines))
	for i, line := range lines {
		cut[i] = line[:min(len(line), 40)]
	}
	return cut
}

// id returns the ID of a captured table.
func (r *rig) id(table string) int64 { return r.mirror(table).table.ID }
