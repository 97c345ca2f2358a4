package sinks

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/schema"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// Verified is the result of one check.
type Verified struct {
	Check string   `json:"check"` // name of a check of the file, or of a table
	Rows  int      `json:"rows"`  // number of rows that were computed again from the log
	Wrong []string `json:"wrong"` // what is wrong; at most 20 rows

	// Behind is the number of transactions in the log that the tables don't have yet. Only the first
	// check has it.
	Behind int64 `json:"behind,omitempty"`
}

// wrongMax is the largest number of wrong rows that are reported for a check.
const wrongMax = 20

// Verify compares the tables with the log. First it looks for transactions that the tables lack. Then
// it computes about keys rows of each table again from the whole log, and runs the checks of the file.
// The tables are read in one state, so the sink can go on at the same time.
func (s *Sink) Verify(ctx context.Context, client *waltz.Client, keys int) ([]Verified, error) {
	d, err := dialectOf(s.options.DB)
	if err != nil {
		return nil, err
	}
	db, err := sqldb.Open(s.options.DB)
	if err != nil {
		return nil, err
	}
	defer db.Close()
	level := sql.LevelRepeatableRead
	if d == tables.SQLite {
		level = sql.LevelDefault // every read transaction sees one state there
	}
	tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: level, ReadOnly: d != tables.SQLite})
	if err != nil {
		return nil, err
	}
	defer func() { _ = tx.Rollback() }() // it has only read
	v := &verifier{sink: s, dialect: d, tx: tx, client: client}
	err = s.inRegistry(func(r *tables.Registry) error {
		version, err := r.Find(ctx, s.Name(), s.Version())
		v.start = version.Start
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := v.readMarks(ctx); err != nil {
		return nil, err
	}
	return v.all(ctx, keys)
}

type verifier struct {
	sink    *Sink
	dialect tables.Dialect
	tx      *sql.Tx
	client  *waltz.Client
	start   []int64 // high-water marks from which the sink began
	marks   []waltz.ID
	missing map[waltz.Partition]map[waltz.ID]bool // transactions that the tables lack
	open    map[waltz.Partition]int               // number of those that nobody has discarded
}

// readMarks reads how far the tables are, and which transactions could not be applied.
func (v *verifier) readMarks(ctx context.Context) error {
	v.marks, v.missing, v.open = make([]waltz.ID, v.client.Partitions()), map[waltz.Partition]map[waltz.ID]bool{}, map[waltz.Partition]int{}
	ref := fmt.Sprintf("name = '%s' AND version = %d", v.sink.Name(), v.sink.Version())
	partition := v.dialect.Quote("partition")
	rows := 0
	err := v.each(ctx, fmt.Sprintf("SELECT %s, high_water_mark, skipped FROM waltz_high_water_marks WHERE %s", partition, ref), func(n [3]int64) error {
		rows++
		if n[2] > 0 {
			return fmt.Errorf("the tables lack %d transactions of partition %d that were skipped, so they can't be verified", n[2], n[0])
		}
		if int(n[0]) < len(v.marks) {
			v.marks[n[0]] = waltz.ID(n[1])
		}
		return nil
	})
	if err != nil {
		return err
	}
	if len(v.start) != len(v.marks) {
		return fmt.Errorf("version %d of sink %s was made from a log with another number of partitions, %d and not %d: verify it with that log",
			v.sink.Version(), v.sink.Name(), len(v.start), len(v.marks))
	}
	if rows != len(v.marks) {
		return fmt.Errorf("the database has no version %d of sink %s for this log: waltz sink run creates it", v.sink.Version(), v.sink.Name())
	}
	return v.each(ctx, fmt.Sprintf("SELECT %s, transaction_id, CASE state WHEN 'discarded' THEN 1 ELSE 0 END FROM waltz_dead_letters WHERE %s", partition, ref), func(n [3]int64) error {
		p := waltz.Partition(n[0])
		if v.missing[p] == nil {
			v.missing[p] = map[waltz.ID]bool{}
		}
		v.missing[p][waltz.ID(n[1])] = true
		if n[2] == 0 {
			v.open[p]++
		}
		return nil
	})
}

func (v *verifier) each(ctx context.Context, query string, do func([3]int64) error) error {
	rows, err := v.tx.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		var n [3]int64
		if err := rows.Scan(&n[0], &n[1], &n[2]); err != nil {
			return err
		}
		if err := do(n); err != nil {
			return err
		}
	}
	return rows.Err()
}

// complete looks for transactions that the tables lack. Being behind is not wrong.
func (v *verifier) complete(ctx context.Context) (Verified, error) {
	out := Verified{Check: "all transactions", Wrong: []string{}}
	for p, mark := range v.marks {
		end, err := v.client.HighWaterMark(ctx, waltz.Partition(p))
		if err != nil {
			return out, err
		}
		out.Behind += max(0, int64(end-mark))
		if n := v.open[waltz.Partition(p)]; n > 0 {
			out.Wrong = append(out.Wrong, fmt.Sprintf("partition %d has %d dead letters: waltz dead list shows them", p, n))
		}
	}
	return out, nil
}

func (v *verifier) all(ctx context.Context, keys int) ([]Verified, error) {
	first, err := v.complete(ctx)
	if err != nil {
		return nil, err
	}
	out := []Verified{first}
	layout := tables.Layout{Sink: v.sink.rules, Dialect: v.dialect, Partitions: len(v.marks)}
	replays := make([]*tables.Replay, len(v.sink.rules.Views))
	for i, view := range v.sink.rules.Views {
		var rows int
		if err := v.tx.QueryRowContext(ctx, "SELECT count(*) FROM "+v.dialect.Quote(layout.Table(view))).Scan(&rows); err != nil {
			return nil, err
		}
		replays[i] = tables.NewReplay(layout, view, uint64(rows/max(1, keys)))
	}
	if err := v.replay(ctx, replays); err != nil {
		return nil, err
	}
	for i, view := range v.sink.rules.Views {
		r, err := v.compare(ctx, layout, view, replays[i])
		if err != nil {
			return nil, err
		}
		out = append(out, r)
	}
	for _, c := range v.sink.rules.Verify {
		r, err := v.check(ctx, c)
		if err != nil {
			return nil, err
		}
		out = append(out, r)
	}
	return out, nil
}

// replay reads the log up to the marks.
func (v *verifier) replay(ctx context.Context, replays []*tables.Replay) error {
	var headers []waltz.Header
	for _, h := range v.sink.rules.Headers {
		headers = append(headers, waltz.Header(h))
	}
	e := v.sink.rules.Evaluator()
	for p, end := range v.marks {
		start := waltz.ID(v.start[p])
		if end <= start {
			continue
		}
		feed, err := v.client.Subscribe(ctx, waltz.SubscribeOptions{Partition: waltz.Partition(p), From: start + 1, Headers: headers})
		if err != nil {
			return err
		}
		for mark := start; mark < end && err == nil; {
			var b waltz.Batch
			if b, err = feed.Next(ctx, 1000); err != nil {
				break
			}
			mark = b.HighWaterMark
			err = v.add(e, b.Transactions, end, replays)
		}
		if err = errors.Join(err, feed.Close()); err != nil {
			return err
		}
	}
	return nil
}

func (v *verifier) add(e *rules.Evaluator, all []waltz.Committed, end waltz.ID, replays []*tables.Replay) error {
	for _, c := range all {
		if c.ID > end || c.Skipped || v.missing[c.Partition][c.ID] {
			continue
		}
		changes, err := e.Changes(asTransaction(c))
		for _, r := range replays {
			if err == nil {
				err = r.Add(int32(c.Partition), changes)
			}
		}
		if err != nil {
			return fmt.Errorf("transaction %d of partition %d, which was applied, can't be applied now: %w", c.ID, c.Partition, err)
		}
	}
	return nil
}

// compare compares the rows of a table with those from the log.
func (v *verifier) compare(ctx context.Context, l tables.Layout, view *rules.View, r *tables.Replay) (Verified, error) {
	out := Verified{Check: "table " + view.Table, Wrong: []string{}}
	wrong := func(key []rules.Value, got, want string) {
		if len(out.Wrong) < wrongMax {
			out.Wrong = append(out.Wrong, fmt.Sprintf("row %s has %s, and from the log %s", describe(view, key, 0, view.Keys), got, want))
		}
	}
	rows, err := v.tx.QueryContext(ctx, l.SelectUnsorted(view))
	if err != nil {
		return out, err
	}
	defer rows.Close()
	err = tables.EachRow(view, rows, func(got []rules.Value) error {
		if !r.Keeps(got) {
			return nil
		}
		out.Rows++
		want := r.Take(got)
		if want == nil {
			wrong(got, describe(view, got, view.Keys, len(got)), "it does not exist")
			return nil
		}
		for i := range want { // databases write JSON in another form
			if rules.Compare(&view.Columns[i].Type, got[i], want[i]) != 0 && view.Columns[i].Type.Kind != schema.JSON {
				wrong(got, describe(view, got, i, i+1), describe(view, want, i, i+1))
			}
		}
		return nil
	})
	for _, want := range r.Rest() {
		out.Rows++
		wrong(want, "nothing", describe(view, want, view.Keys, len(want)))
	}
	return out, errors.Join(err, rows.Err())
}

// describe returns columns with their values.
func describe(v *rules.View, cells []rules.Value, from, to int) string {
	var all []string
	for i := from; i < to; i++ {
		text := "null"
		if !cells[i].Null {
			text = cells[i].Format(&v.Columns[i].Type)
		}
		all = append(all, v.Columns[i].Name+" "+text)
	}
	return strings.Join(all, ", ")
}

// check runs a check of the file. It must find no rows.
func (v *verifier) check(ctx context.Context, c rules.Check) (Verified, error) {
	out := Verified{Check: c.Name, Wrong: []string{}}
	rows, err := v.tx.QueryContext(ctx, c.SQL)
	if err != nil {
		return out, fmt.Errorf("check %s: %w", c.Name, err)
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return out, err
	}
	texts, to := make([]sql.NullString, len(columns)), make([]any, len(columns))
	for i := range texts {
		to[i] = &texts[i]
	}
	for rows.Next() && len(out.Wrong) < wrongMax {
		if err := rows.Scan(to...); err != nil {
			return out, err
		}
		all := make([]string, len(columns))
		for i, c := range columns {
			all[i] = c + " " + Cell{texts[i].String, !texts[i].Valid}.String()
		}
		out.Wrong = append(out.Wrong, strings.Join(all, ", "))
	}
	return out, rows.Err()
}
