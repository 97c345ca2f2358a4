package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/waltz"
)

// market has a log, the stalls that use it, and an operator who has only the program waltz.
type market struct {
	*testing.T
	log     string
	node    atomic.Pointer[embedded.Waltz]
	dir     string // of the node
	stalls  []*stall
	schemes []waltz.Scheme
	pause   time.Duration // between two runs of the status
}

// inMarket runs a test in virtual time, with a log in a folder.
func inMarket(t *testing.T, test func(m *market)) {
	synctest.Test(t, func(t *testing.T) {
		m := &market{T: t, log: "market://log", pause: 10 * time.Second}
		dial := func(ctx context.Context, address string) (net.Conn, error) { return m.node.Load().Dial(ctx, address) }
		m.schemes = []waltz.Scheme{{Name: "market", Open: func(context.Context, *url.URL) (waltz.Transport, error) {
			return waltz.Transport{Addresses: []string{"log"}, Dial: dial}, nil
		}}}

		m.openLog(t.TempDir())
		t.Cleanup(m.closeLog)
		test(m)
	})
}

// marketOnPostgreSQL returns a market in real time, with a log in PostgreSQL.
func marketOnPostgreSQL(t *testing.T) *market {
	return &market{T: t, log: servers.PostgreSQL(t).NewDatabase(t), schemes: []waltz.Scheme{pglog.Scheme}, pause: 100 * time.Millisecond}
}

// copyLog continues with a copy of the log's database in PostgreSQL. No stall may run.
func (m *market) copyLog() {
	address, err := url.Parse(m.log)
	require.NoError(m, err)
	name := strings.TrimPrefix(address.Path, "/")

	address.Path = "/postgres"
	require.NoError(m, sqldb.Exec(m.Context(), address.String(), "CREATE DATABASE "+name+"_copy TEMPLATE "+name))
	address.Path = "/" + name + "_copy"
	m.log = address.String()
}

func (m *market) openLog(dir string) {
	node, err := embedded.Open(m.Context(), embedded.Options{Dir: dir, Partitions: 1, Storage: storage.Options{JournalFileBytes: 1 << 20}})
	require.NoError(m, err)
	m.dir = dir
	m.node.Store(node)
}

func (m *market) closeLog() { require.NoError(m, m.node.Load().Close(context.Background())) }

func (m *market) client() *waltz.Client {
	c, err := waltz.Dial(m.Context(), m.log, waltz.Options{Schemes: m.schemes})
	require.NoError(m, err)
	m.Cleanup(func() { _ = c.Close() })
	return c
}

// pass lets virtual time pass.
func (m *market) pass(d time.Duration) { require.NoError(m, retry.Sleep(m.Context(), d)) }

// waltz runs a command.
func (m *market) waltz(args ...string) (stdout, stderr string, _ error) {
	var out, errs lines
	root := newRoot()
	if m.node.Load() != nil {
		eachCommand(root, func(cmd *command) { cmd.moreSchemes = m.schemes })
	}
	root.SetArgs(args)
	root.SetIn(strings.NewReader(""))
	root.SetOut(&out)
	root.SetErr(&errs)

	err := root.ExecuteContext(m.Context())
	return out.String(), errs.String(), err
}

// paste runs a printed command, and returns its output with its error. It has values for the variables of the first two stalls.
func (m *market) paste(command string) (string, error) {
	m.Helper()
	require.NotEmpty(m, command)
	variables := map[string]string{"LOG": m.log, "DB": m.stalls[0].db, "FIRST_DB": m.stalls[0].db, "SECOND_DB": m.stalls[min(1, len(m.stalls)-1)].db}

	var args []string
	for _, word := range strings.Fields(command)[1:] {
		args = append(args, os.Expand(strings.Trim(word, `"'`), func(name string) string { return variables[name] }))
	}
	stdout, stderr, err := m.waltz(args...)
	return stdout + stderr, err
}

// must is like paste, for a command that must succeed.
func (m *market) must(command string) string {
	m.Helper()
	output, err := m.paste(command)
	require.NoError(m, err, "%s\n%s", command, output)
	return output
}

func (m *market) status() (v health.Verdict) {
	m.Helper()
	args := []string{"status", "--output", "json", "--timeout", "1m", "--log", m.log}
	for _, s := range m.stalls {
		args = append(args, "--db", s.db)
	}

	stdout, stderr, err := m.waltz(args...)
	require.NoError(m, json.Unmarshal([]byte(stdout), &v), "%v: %s", err, stderr)
	require.Equal(m, v.Well, err == nil, "the exit code: %v", err)
	return v
}

func (m *market) await(what string, done func(health.Verdict) bool) {
	m.Helper()
	for deadline := time.Now().Add(90 * time.Second); ; m.pass(m.pause) {
		v := m.status()
		if done(v) {
			return
		}
		require.True(m, time.Now().Before(deadline), "the status does not say %s:\n%s", what, health.Printed{Verdict: v})
	}
}

// turns waits for a problem that has a level and a text, and returns it.
func (m *market) turns(level health.Level, text string) (problem health.Finding) {
	m.Helper()
	m.await(text, func(v health.Verdict) bool {
		for _, problem = range v.Findings() {
			if problem.Level == level && strings.Contains(problem.String(), text) {
				return !v.Well
			}
		}
		return false
	})
	return problem
}

func (m *market) turnsGreen() {
	m.Helper()
	m.await("that all is well", func(v health.Verdict) bool { return v.Well })
}

type (
	itemSold  struct{ Item int64 }
	itemCount struct{ N int64 }
)

// stall is a service on one database. Its options and events are those of its next instance.
type stall struct {
	service.Options
	m      *market
	db     string
	events []service.Event

	*service.Service // the last instance
	stop             func() error
}

// stall adds a service that counts sales, and does not start it.
func (m *market) stall(name, site string) *stall {
	s := &stall{m: m, db: sqliteFile(m.T), events: []service.Event{countSales("sales", 1)}}
	s.Options = service.Options{Name: name, Site: site, Schemes: m.schemes, Logger: slog.New(slog.DiscardHandler)}
	m.stalls = append(m.stalls, s)
	return s
}

// rareItem is the only item whose sales may count differently.
const rareItem = 13

func countSales(table string, rareCounts int64) service.Event {
	sales := service.NewTable[int64, itemCount](table)
	return service.Apply("sold", func(w *service.Writes, s itemSold) {
		sales.Upsert(w, s.Item, func(r *itemCount) { r.N += cmp.Or(map[int64]int64{rareItem: rareCounts}[s.Item], 1) })
	}, sales)
}

// withEffect adds an effect, which fails while down is set. down may be nil.
func (s *stall) withEffect(down *atomic.Bool) *stall {
	s.events = append(s.events, service.Effect("mail", func(context.Context, string, itemSold) (any, error) {
		if down != nil && down.Load() {
			return nil, errors.New("the provider is down")
		}
		return nil, nil
	}).With(service.ReactionOptions{Attempts: 1}))
	return s
}

func (s *stall) options() service.Options {
	o := s.Options
	o.Log = s.m.log
	o.Database = databaseAt(s.db)
	return o
}

func (s *stall) open() *stall {
	s.m.Helper()
	opened, err := service.Open(s.m.Context(), s.options(), s.events...)
	require.NoError(s.m, err)
	s.m.Cleanup(func() { _ = opened.Close() })
	s.Service = opened
	return s
}

func (s *stall) run() *stall {
	ctx, cancel := context.WithCancel(context.Background())
	instance := s.Service
	ended := make(chan error, 1)
	go func() { ended <- instance.Run(ctx) }()

	stop := sync.OnceValue(func() error {
		cancel()
		return errors.Join(<-ended, instance.Close())
	})
	s.m.Cleanup(func() { _ = stop() })
	s.stop = stop
	return s
}

func (s *stall) start() *stall { return s.open().run() }

func (s *stall) halt() { require.NoError(s.m, s.stop()) }

// rebuild restarts the stall on an empty database.
func (s *stall) rebuild() {
	_ = s.stop() // it may have ended with an error
	s.db = sqliteFile(s.m.T)
	s.start()
}

func (s *stall) sell(item int64) waltz.ID {
	s.m.Helper()
	result, err := s.Decide(s.m.Context(), "", func(d *service.Decision) error { return d.Put(itemSold{item}) })
	require.NoError(s.m, err)
	require.NoError(s.m, s.CatchUp(s.m.Context()))
	return result.ID
}

func (s *stall) exec(statement string) {
	require.NoError(s.m, sqldb.Exec(s.m.Context(), s.db, statement))
}

// refuseInserts makes a table refuse new rows, until the result is called.
func (s *stall) refuseInserts(table string) (accept func()) {
	s.exec("CREATE TRIGGER refuse BEFORE INSERT ON " + table + " BEGIN SELECT RAISE(ABORT, 'no'); END")
	return func() { s.exec("DROP TRIGGER refuse") }
}

// twoSites starts a service in two sites, and lets them notice each other before the first sale.
func (m *market) twoSites() (a, b *stall) {
	a = m.stall("shop", "a").start()
	m.pass(time.Second)
	b = m.stall("shop", "b").start()
	m.pass(time.Minute)
	a.sell(1)
	m.pass(time.Minute) // both apply the sale, and compare it
	m.turnsGreen()
	return a, b
}
