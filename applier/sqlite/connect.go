package sqlite

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	sqlite3 "modernc.org/sqlite"

	"github.com/waltz-log/waltz/internal/base/retry"
)

// connector opens connections to a file that other processes may open at the same time.
// The first process switches a new file to WAL mode. Until that is done, the others get
// SQLITE_BUSY at once, in spite of busy_timeout, because two processes that both switch
// could wait for each other for ever. This process has no lock yet, so it can wait and try
// again.
type connector struct {
	driver.Connector
	path string
}

func newConnector(path string) (driver.Connector, error) {
	c, err := sqlite3.NewConnector(dsn(path))
	if err != nil {
		return nil, err
	}
	return connector{c, path}, nil
}

// connectPause is the time between two attempts. connectMax limits all attempts together,
// as busy_timeout does for statements.
const (
	connectPause = 5 * time.Millisecond
	connectMax   = 5 * time.Second
)

// Connect implements driver.Connector.
func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	if _, err := os.Stat(c.path); errors.Is(err, os.ErrNotExist) {
		defer makePrivate(c.path)
	}

	folder := filepath.Dir(c.path)
	for began := time.Now(); ; {
		conn, err := c.Connector.Connect(ctx)
		if err == nil {
			return conn, nil
		}
		if !busy(err) || time.Since(began) > connectMax {
			if _, missing := os.Stat(folder); missing != nil { // SQLite only says that it can't open the file
				err = fmt.Errorf("%w: %w", missing, err)
			}
			if errors.Is(err, os.ErrNotExist) {
				err = fmt.Errorf("%w: create the folder %s, or correct the address", err, folder)
			}
			return nil, err
		}
		if retry.Sleep(ctx, connectPause) != nil {
			return nil, ctx.Err()
		}
	}
}

// makePrivate closes a new database to other users. SQLite gives its later files the same mode. The file is not
// created beforehand, because closing it could release the locks of this process's other connections.
func makePrivate(path string) {
	for _, suffix := range []string{"", "-wal", "-shm"} {
		_ = os.Chmod(path+suffix, 0o600) // the file may not exist, and some file systems have no modes
	}
}

// busyCode is SQLITE_BUSY.
const busyCode = 5

func busy(err error) bool {
	e, is := errors.AsType[*sqlite3.Error](err)
	return is && e.Code()&0xff == busyCode
}
