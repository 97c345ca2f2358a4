package torture

import (
	"context"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/torture/callers"
	"github.com/waltz-log/waltz/internal/lab/torture/history"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// check is one step of [run.check].
type check struct {
	name string
	do   func() error
}

// check looks for broken promises. The error says why it could not look.
func (r *run) check(ctx context.Context, s *Summary) error {
	client, err := dial(ctx, r.cluster.Address, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	h := &history.History{Logs: map[waltz.Partition][]history.Entry{}}
	s.Checks, s.Outcomes = map[string]float64{}, map[string]int{}
	checks := []check{
		{"read the log", func() error { return readLog(ctx, client, h) }},
		{"read the recordings", func() error { return r.readRecordings(h) }},
		{"history", func() error { return broken(s, h.Check()) }},
		{"linearizable", func() error { return checkLinear(s, h) }},
		{"consumers", func() error { return r.checkConsumers(ctx, s, h) }},
		{"views", func() error { return r.checkViews(ctx, s, h) }},
	}
	if r.database == nil {
		checks = append(checks, check{"replicas", func() error { return r.checkReplicas(ctx, s) }})
	}
	if r.Retention != "" {
		checks = slices.Insert(checks, 0, check{"trimmed", func() error { return r.checkTrimmed(ctx, s) }})
		checks = append(checks, check{"archive", func() error { return r.checkArchive(ctx, s, h) }})
	}
	for _, check := range checks {
		r.at("checking: " + check.name)
		began := time.Now()
		if err := check.do(); err != nil {
			return errors.Join(fmt.Errorf("%s: %w", check.name, err), client.Close())
		}
		s.Checks[check.name] = time.Since(began).Seconds()
	}
	for _, log := range h.Logs {
		s.Transactions += len(log)
	}
	for _, o := range h.Ops {
		outcome := string(o.Outcome)
		if o.Outcome == history.Unknown {
			outcome = "unknown"
		}
		s.Outcomes[outcome]++
	}
	return client.Close()
}

// broken adds the violations of a history to the summary. It returns other errors.
func broken(s *Summary, err error) error {
	if all, is := errors.AsType[history.Violations](err); is {
		s.Broken = append(s.Broken, all.Error())
		return nil
	}
	return err
}

func readLog(ctx context.Context, client *waltz.Client, h *history.History) error {
	for p := range waltz.Partition(client.Partitions()) {
		mark, err := client.HighWaterMark(ctx, p)
		if err != nil {
			return err
		}
		h.Logs[p] = make([]history.Entry, 0, mark+1)
		for tx, err := range client.Read(ctx, p, 0, mark) {
			if err != nil {
				return fmt.Errorf("partition %d: %w", p, err)
			}
			h.Logs[p] = append(h.Logs[p], callers.Entry(&tx))
		}
		if len(h.Logs[p]) != int(mark)+1 {
			return fmt.Errorf("partition %d: read %d transactions, but the high-water mark is %d", p, len(h.Logs[p]), mark)
		}
	}
	return nil
}

func (r *run) readRecordings(h *history.History) error {
	files, err := filepath.Glob(filepath.Join(r.Dir, "*.recording"))
	if err != nil {
		return err
	}
	for _, name := range files {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		if err := errors.Join(h.Add(f), f.Close()); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

const (
	windowSize = 2000 // operations that porcupine gets at once
	windowMax  = time.Minute
)

func checkLinear(s *Summary, h *history.History) error {
	for p := range h.Logs {
		if err := broken(s, history.CheckLinear(h, p, windowSize, windowMax)); err != nil {
			return err
		}
	}
	return nil
}

// checkConsumers reads every partition again from the start, once for each client, over
// subscriptions. Each must get the same as the log has.
func (r *run) checkConsumers(ctx context.Context, s *Summary, h *history.History) error {
	for _, c := range r.clients {
		if err := compareLogs(ctx, s, h, r.cluster.Address, c.name); err != nil {
			return err
		}
	}
	return nil
}

// compareLogs subscribes to all partitions of a log, and compares them with the history.
func compareLogs(ctx context.Context, s *Summary, h *history.History, address, consumer string) error {
	client, err := dial(ctx, address, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	for p, log := range h.Logs {
		want := digest{}
		for i := range log {
			want.add(&log[i])
		}
		got, err := consumed(ctx, client, p, len(log))
		if err != nil {
			return errors.Join(fmt.Errorf("partition %d: %w", p, err), client.Close())
		}
		if got != want.sum {
			s.Broken = append(s.Broken, fmt.Sprintf("%s: partition %d: consumer %s has the checksum %x, and the log %x", history.Complete, p, consumer, got, want.sum))
		}
	}
	return client.Close()
}

// digest is a checksum over transactions in their order.
type digest struct {
	sum uint64
	buf []byte
}

func (d *digest) add(e *history.Entry) {
	d.buf = binary.BigEndian.AppendUint64(d.buf[:0], d.sum)
	d.buf = binary.BigEndian.AppendUint64(d.buf, uint64(e.ID))
	d.buf = binary.BigEndian.AppendUint64(d.buf, uint64(e.Header))
	d.buf = binary.BigEndian.AppendUint64(d.buf, uint64(e.Time))
	d.buf = append(append(append(d.buf, e.Key...), 0), e.Data...)
	d.sum = xxh3.Hash(d.buf)
}

func consumed(ctx context.Context, client *waltz.Client, p waltz.Partition, count int) (uint64, error) {
	mark, err := client.HighWaterMark(ctx, p)
	if err != nil {
		return 0, err
	}
	count = min(count, int(mark)+1) // a log that lacks some gives another checksum
	feed, err := client.Subscribe(ctx, waltz.SubscribeOptions{Partition: p})
	if err != nil {
		return 0, err
	}
	d := digest{}
	for n := 0; n < count; {
		b, err := feed.Next(ctx, count-n)
		if err != nil {
			return 0, errors.Join(err, feed.Close())
		}
		for i := range b.Transactions {
			e := callers.Entry(&b.Transactions[i])
			d.add(&e)
		}
		n += len(b.Transactions)
	}
	return d.sum, feed.Close()
}

// checkViews compares each view with the log (I7). The views have reached its end.
func (r *run) checkViews(ctx context.Context, s *Summary, h *history.History) error {
	for _, c := range r.clients {
		db, err := sqlite.OpenDB(c.job.View)
		if err != nil {
			return err
		}
		for p, log := range h.Logs {
			wrong, err := compareView(ctx, db, p, log)
			if err != nil {
				return errors.Join(err, db.Close())
			}
			if wrong != "" {
				s.Broken = append(s.Broken, fmt.Sprintf("exact view (I7): partition %d: %s: %s", p, c.job.View, wrong))
			}
		}
		if err := db.Close(); err != nil {
			return err
		}
	}
	return nil
}

// compareView returns the first difference between a view and the log.
func compareView(ctx context.Context, db *sql.DB, p waltz.Partition, log []history.Entry) (string, error) {
	marks, err := viewstate.On(sqltable.Standard(db), sqldialect.SQLite).AllMarks(ctx)
	mark := int64(waltz.None)
	for _, m := range marks {
		if m.Partition == p {
			mark = int64(m.HighWaterMark)
		}
	}
	if err != nil {
		return "", err
	}
	if mark != int64(len(log)-1) {
		return fmt.Sprintf("its mark is %d, and the log ends at %d", mark, len(log)-1), nil
	}
	rows, err := db.QueryContext(ctx, `SELECT id, sum FROM consumed WHERE partition_no = ? ORDER BY id`, p)
	if err != nil {
		return "", err
	}
	defer rows.Close()
	n := 0
	for ; rows.Next(); n++ {
		var id, sum int64
		if err := rows.Scan(&id, &sum); err != nil {
			return "", err
		}
		if id != int64(n) || n >= len(log) || sum != checksum(log[n].Data) {
			return fmt.Sprintf("row %d is about transaction %d with checksum %x", n, id, sum), nil
		}
	}
	if n != len(log) {
		return fmt.Sprintf("it has %d rows, and the log %d transactions", n, len(log)), rows.Err()
	}
	return "", rows.Err()
}

// agreeMax is how long servers may still hand partitions over after the last fault.
const agreeMax = 30 * time.Second

// checkReplicas lets waltz cluster verify compare the bytes of all replicas (I2).
func (r *run) checkReplicas(ctx context.Context, s *Summary) error {
	for end := time.Now().Add(agreeMax); ; {
		out, err := r.command(ctx, "cluster", "verify", "--zk", r.cluster.ZooKeeper.Address)
		if err == nil {
			return nil
		}
		if time.Now().After(end) {
			s.Broken = append(s.Broken, fmt.Sprintf("%s: %v\n%s", history.Dense, err, out))
			return nil
		}
		if err := retry.Sleep(ctx, statusEvery); err != nil {
			return err
		}
	}
}
