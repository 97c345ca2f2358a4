package torture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/zeebo/xxh3"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/torture/callers"
	"github.com/waltz-log/waltz/metadata/zk"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

// logVariable gives a client the log's address. Other users could read a password on its command line.
const logVariable = "WALTZ_TORTURE_LOG"

// Job is what a client's process does.
type Job struct {
	Name       string `json:"name"` // unique in the run
	Log        string `json:"log"`  // address; default: that of logVariable
	Record     string `json:"record"`
	View       string `json:"view"` // SQLite file
	Seed       uint64 `json:"seed"`
	Goroutines int    `json:"goroutines"`
	Locks      uint64 `json:"locks"`
	ToEnd      bool   `json:"to_end"` // append nothing, and end when the view has everything
}

// Client is the main function of a client's process. It appends, and applies the log to its view,
// until ctx ends. It writes its progress to stdout.
func Client(ctx context.Context, j Job, stdout io.Writer, log *slog.Logger) error {
	client, err := dial(ctx, cmp.Or(j.Log, os.Getenv(logVariable)), log)
	if err != nil {
		return err
	}
	if j.ToEnd {
		return errors.Join(applyToEnd(ctx, client, j, log), client.Close())
	}
	rec, err := callers.NewRecorder(j.Record, stdout)
	if err != nil {
		return errors.Join(err, client.Close())
	}
	view, err := openView(ctx, client, j, log)
	if err != nil {
		return errors.Join(err, rec.Close(), client.Close())
	}
	a := &callers.Appender{Name: j.Name, Client: client, Recorder: rec, Seed: j.Seed, Goroutines: j.Goroutines, Locks: j.Locks, Chains: true}
	g, running := errgroup.WithContext(ctx)
	g.Go(func() error { return a.Run(running) })
	g.Go(func() error { return ignoreEnd(ctx, view.Run(running)) })
	return errors.Join(g.Wait(), view.Close(), client.Close(), rec.Close())
}

// ignoreEnd returns nil if a view has only ended because it was told to.
func ignoreEnd(ctx context.Context, err error) error {
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return nil
	}
	return err
}

// dial tries until the log answers.
func dial(ctx context.Context, address string, log *slog.Logger) (*waltz.Client, error) {
	schemes := []waltz.Scheme{zk.NewScheme(zk.Options{Logger: log}), pglog.NewScheme(pglog.Options{Logger: log})}
	for {
		client, err := waltz.Dial(ctx, address, waltz.Options{Schemes: schemes, Logger: log})
		if err == nil || ctx.Err() != nil {
			return client, err
		}
		log.Info("dial again", "error", err)
		if err := retry.Sleep(ctx, 100*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

// consumedTable has a row for each transaction that was applied. So a view that missed one, or
// applied one twice, shows which one it was.
const consumedTable = `CREATE TABLE IF NOT EXISTS consumed (partition_no INTEGER, id INTEGER, sum INTEGER, PRIMARY KEY (partition_no, id)) WITHOUT ROWID`

func openView(ctx context.Context, client *waltz.Client, j Job, log *slog.Logger) (*sqlite.View, error) {
	db, err := sqlite.OpenDB(j.View)
	if err != nil {
		return nil, err
	}
	_, err = db.ExecContext(ctx, consumedTable)
	if err := errors.Join(err, db.Close()); err != nil {
		return nil, fmt.Errorf("create the view's table: %w", err)
	}
	var handlers []sqlite.Handler
	for h := range callers.Headers {
		handlers = append(handlers, applier.On(waltz.Kind[[]byte]{Header: h, Name: fmt.Sprint("kind ", h), Codec: raw{}}, consume))
	}
	return sqlite.Open(ctx, client, j.View, applier.Options{Name: "torture", Logger: log}, handlers...)
}

type raw struct{}

func (raw) Encode(v []byte) ([]byte, error)     { return v, nil }
func (raw) Decode(data []byte, v *[]byte) error { *v = data; return nil }

func consume(ctx context.Context, tx sqlite.Tx, r waltz.Record[[]byte]) error {
	_, err := tx.ExecContext(ctx, `INSERT INTO consumed VALUES (?, ?, ?)`, r.Partition, r.ID, checksum(r.Data))
	return err
}

// checksum is signed, because SQLite has no unsigned numbers.
func checksum(data []byte) int64 { return int64(xxh3.Hash(data)) }

// applyToEnd applies what is in the log now, and returns.
func applyToEnd(ctx context.Context, client *waltz.Client, j Job, log *slog.Logger) error {
	view, err := openView(ctx, client, j, log)
	if err != nil {
		return err
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	var g errgroup.Group
	g.Go(func() error { return ignoreEnd(running, view.Run(running)) })
	g.Go(func() error {
		defer stop()
		for p := range waltz.Partition(client.Partitions()) {
			mark, err := client.HighWaterMark(ctx, p)
			if err != nil {
				return err
			}
			if mark == waltz.None {
				continue
			}
			if err := view.WaitFor(running, p, mark); err != nil {
				return fmt.Errorf("apply partition %d up to %d: %w", p, mark, err)
			}
		}
		return nil
	})
	return errors.Join(g.Wait(), view.Close())
}

// removeAll removes what is in a folder, and keeps the folder.
func removeAll(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(dir+"/"+e.Name()))
	}
	return err
}
