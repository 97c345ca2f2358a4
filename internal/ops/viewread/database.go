package viewread

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/ops/viewread/readtx"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
)

// owner is a sink or a service.
type owner interface {
	// find returns where the active version is.
	find(context.Context) (site, error)
	// forget drops all that is remembered of the database.
	forget()
}

// site is the schema, database or file with the active version.
type site interface {
	address() string
	// pulse returns a string that changes with the marks. It takes one query.
	pulse(context.Context, viewstate.Store) (string, error)
	look(context.Context, snapshot) (*head, error)
}

// database has a pool of connections to wherever the active version is.
type database struct {
	source      Source
	owner       owner
	dialect     sqldialect.Dialect
	connections int
	timeout     time.Duration

	mu      sync.Mutex
	pool    *readtx.Pool
	address string
	file    fs.FileInfo // on SQLite: a connection would keep reading a file that was replaced
	closed  bool
}

// open returns the site of the active version, and a pool for it.
func (db *database) open(ctx context.Context) (site, *readtx.Pool, error) {
	at, err := db.owner.find(ctx)
	if err != nil {
		return nil, nil, err
	}
	var file fs.FileInfo
	if db.dialect == sqldialect.SQLite {
		path, err := sqlite.Path(at.address())
		if err == nil {
			file, err = os.Stat(path)
		}
		if errors.Is(err, fs.ErrNotExist) { // a connection would create it
			db.owner.forget()
			return nil, nil, db.source.noVersion()
		}
		if err != nil {
			return nil, nil, err
		}
	}
	pool, old, err := db.poolFor(at.address(), file)
	if old != nil {
		_ = old.Close() // it has only read
	}
	return at, pool, err
}

// poolFor returns the pool for an address, and the one that it replaces.
func (db *database) poolFor(address string, file fs.FileInfo) (pool, old *readtx.Pool, err error) {
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.closed {
		return nil, nil, ErrClosed
	}
	if db.pool != nil && db.address == address && (file == nil || os.SameFile(file, db.file)) {
		return db.pool, nil, nil
	}
	opened, err := sqldb.OpenReaders(address, db.connections)
	if err != nil {
		return nil, nil, err
	}
	pool = &readtx.Pool{DB: opened, Dialect: db.dialect}
	old = db.pool
	db.pool, db.address, db.file = pool, address, file
	return pool, old, nil
}

func (db *database) close() error {
	db.mu.Lock()
	pool := db.pool
	db.pool, db.closed = nil, true
	db.mu.Unlock()
	if pool == nil {
		return nil
	}
	return pool.Close()
}

// pulse returns the pulse of the active version.
func (db *database) pulse(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, db.timeout)
	defer cancel()
	at, pool, err := db.open(ctx)
	if err != nil {
		return "", err
	}
	return at.pulse(ctx, viewstate.On(sqltable.Standard(pool), db.dialect))
}

// skipRecord returns that of a sink's version. It spares the round trips of a snapshot.
func (db *database) skipRecord(ctx context.Context, version int, c *viewstate.Coverage) (*viewstate.SkipRecord, error) {
	ctx, cancel := context.WithTimeout(ctx, db.timeout)
	defer cancel()
	_, pool, err := db.open(ctx)
	if err != nil {
		return nil, err
	}
	return viewstate.On(sqltable.Standard(pool), db.dialect).SkipRecord(ctx, viewstate.View{Name: db.source.Name, Version: version}, c)
}

// attemptsMax is how often a read begins. A promotion, the drop that follows it, and a lost connection can each cost one.
const attemptsMax = 4

// read calls do in a snapshot of the active version. After an error of the database, it calls it again in another one.
func (db *database) read(ctx context.Context, do func(context.Context, snapshot, *head) error) (err error) {
	limited, cancel := context.WithTimeout(ctx, db.timeout)
	defer cancel()
	for range attemptsMax {
		err = db.attempt(limited, do)
		switch {
		case err == nil || final(err):
			return err
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case limited.Err() != nil:
			return db.tooSlow()
		}
		db.owner.forget()
	}
	if errors.Is(err, errReplaced) {
		return db.source.noVersion()
	}
	return err
}

func (db *database) tooSlow() error {
	return refuse(ErrSlow, "the database of %s has not answered within %s: ask for less, or add an index", db.source.title(), db.timeout)
}

func (db *database) attempt(ctx context.Context, do func(context.Context, snapshot, *head) error) error {
	at, pool, err := db.open(ctx)
	if err != nil {
		return err
	}
	tx, err := pool.Snapshot(ctx)
	if err != nil {
		return err
	}
	defer tx.Close(ctx)
	s := snapshot{tx, db.dialect}
	h, err := at.look(ctx, s)
	if err != nil {
		return err
	}
	return do(ctx, s, h)
}
