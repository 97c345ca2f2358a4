package capturebench

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"time"

	"golang.org/x/sync/errgroup"
)

// CopyFigures compare the first copy, from the start of the process until readers see it, with COPY from the
// source straight into tables with the same keys.
type CopyFigures struct {
	Rows       int64   `json:"rows"`
	PerSec     float64 `json:"rows_per_sec"`
	CopyPerSec float64 `json:"copy_rows_per_sec"`
	Ratio      float64 `json:"ratio"`
	PeakMemory int64   `json:"peak_memory_bytes"`
}

// measureCopy gives both followers the source's rows.
func (r *rig) measureCopy(ctx context.Context) (f CopyFigures, err error) {
	r.Progress("copying with COPY")
	if err := createTables(ctx, r.subscriber.db); err != nil {
		return f, err
	}
	if err := r.checkpoint(ctx); err != nil {
		return f, err
	}
	began := time.Now()
	for _, t := range tables {
		rows, err := copyTable(ctx, t.name, r.source, r.subscriber.db)
		if err != nil {
			return f, err
		}
		f.Rows += rows
	}
	f.CopyPerSec = float64(f.Rows) / time.Since(began).Seconds()

	r.Progress("copying with a sink")
	if err := r.checkpoint(ctx); err != nil {
		return f, err
	}
	began = time.Now()
	if err := r.catchUp(ctx, r.sink); err != nil {
		return f, err
	}
	f.PerSec = float64(f.Rows) / time.Since(began).Seconds()
	f.Ratio = f.PerSec / f.CopyPerSec
	if f.PeakMemory, err = r.sink.peakMemory(); err != nil {
		return f, err
	}
	return f, r.halt(ctx, r.sink)
}

func copyTable(ctx context.Context, table string, from, to *database) (rows int64, err error) {
	reader, writer := io.Pipe()
	var both errgroup.Group
	both.Go(func() error {
		buffer := bufio.NewWriterSize(writer, 64<<10) // the driver writes row by row
		_, err := from.conn.PgConn().CopyTo(ctx, buffer, "COPY "+table+" TO STDOUT")
		err = cmp.Or(err, buffer.Flush())
		writer.CloseWithError(err)
		return err
	})
	both.Go(func() error {
		tag, err := to.conn.PgConn().CopyFrom(ctx, reader, "COPY "+table+" FROM STDIN")
		reader.CloseWithError(err)
		rows = tag.RowsAffected()
		return err
	})
	err = both.Wait()
	return rows, err
}

// LargeFigures are about one source transaction that updates all accounts.
type LargeFigures struct {
	Rows       int     `json:"rows"`
	Seconds    float64 `json:"seconds"` // from the start of the process until readers see it
	PeakMemory int64   `json:"peak_memory_bytes"`
}

// measureLarge starts a new process, whose peak memory has nothing of the other measurements.
func (r *rig) measureLarge(ctx context.Context) (f LargeFigures, err error) {
	r.Progress("updating all accounts in one transaction")
	if err := r.mark(ctx, "UPDATE accounts SET abalance = abalance + 1"); err != nil {
		return f, err
	}
	began := time.Now()
	if err := r.catchUp(ctx, r.sink); err != nil {
		return f, err
	}
	f = LargeFigures{Rows: r.Accounts, Seconds: time.Since(began).Seconds()}
	f.PeakMemory, err = r.sink.peakMemory()
	return f, err
}
