// Package lossydb makes an SQLite file lose its last commits between two transactions, as a server
// does when it fails over. No connection ends, as behind a pooler. So a test can run a procedure of
// many transactions with a failover before each of them.
package lossydb

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"math"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"modernc.org/sqlite"
)

// All is the number of lost commits that takes a database back to the start of a run.
const All = math.MaxInt

// DB is a file that can fail over.
type DB struct {
	// Check is called before each transaction of a run. It may be nil.
	Check func()

	t    *testing.T
	name string
	own  *sql.DB

	mu     sync.Mutex
	states []string // a script for each state of the run, until the failover
	left   int      // transactions until the failover
	lost   int
}

// Open returns the database at an address that begins with sqlite://.
func Open(t *testing.T, address string) *DB {
	const settings = "?_pragma=busy_timeout(60000)&_pragma=synchronous(off)&_txlock=immediate"
	d := &DB{t: t, name: strings.TrimPrefix(address, "sqlite://") + settings}
	var err error
	d.own, err = sql.Open("sqlite", d.name)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, d.own.Close()) })
	return d
}

// Save returns a function that takes the database back to its present state.
func (d *DB) Save() (back func()) {
	script := d.dump()
	return func() { d.restore(script) }
}

// Each calls run again and again, each time from the present state. The first run loses some commits
// before its first transaction, the second one before its second, and so on. The last has no failover.
func (d *DB) Each(lost int, run func()) {
	back := d.Save()
	for at, reached := 1, true; reached && !d.t.Failed(); at++ {
		reached = d.At(at, lost, run)
		back()
	}
}

// At calls run, and loses some commits before its transaction with a number. It reports whether the
// run has had so many.
func (d *DB) At(at, lost int, run func()) (reached bool) {
	d.mu.Lock()
	d.states = []string{d.dump()}
	d.left = at
	d.lost = lost
	d.mu.Unlock()
	defer func() {
		if d.t.Failed() {
			d.t.Logf("the failover came before transaction %d", at)
		}
	}()
	run()
	d.mu.Lock()
	defer d.mu.Unlock()
	reached = d.left <= 0
	d.left = 0
	return reached
}

// Begin counts a transaction that is about to begin. The pools of [DB.Pool] call it themselves.
func (d *DB) Begin() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.Check != nil {
		d.Check()
	}
	d.left--
	if d.left < 0 {
		return
	}
	if d.lost != All {
		if now := d.dump(); now != d.states[len(d.states)-1] {
			d.states = append(d.states, now)
		}
	}
	if d.left == 0 {
		d.restore(d.states[max(len(d.states)-1-d.lost, 0)])
	}
}

func (d *DB) dump() string {
	script, err := dump(d.own)
	assert.NoError(d.t, err)
	return script
}

func (d *DB) restore(script string) { assert.NoError(d.t, restore(d.own, script)) }

// Pool returns a new pool whose transactions count. The caller closes it.
func (d *DB) Pool() *sql.DB {
	inner, err := sqlite.NewConnector(d.name)
	require.NoError(d.t, err)
	return sql.OpenDB(connector{inner, d})
}

type connector struct {
	driver.Connector
	db *DB
}

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return conn{inner.(sqliteConn), c.db}, nil
}

type sqliteConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ExecerContext
	driver.QueryerContext
}

type conn struct {
	sqliteConn
	db *DB
}

func (c conn) BeginTx(ctx context.Context, o driver.TxOptions) (driver.Tx, error) {
	c.db.Begin()
	return c.sqliteConn.BeginTx(ctx, o)
}
