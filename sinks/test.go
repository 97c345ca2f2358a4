package sinks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/sinks/internal/expr"
	"github.com/waltz-log/waltz/sinks/internal/file"
	"github.com/waltz-log/waltz/sinks/internal/givenlog"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// TestResult is the result of one test of a sink file.
type TestResult struct {
	Name    string `json:"name"`
	Line    int    `json:"line"`
	OK      bool   `json:"ok"`
	Runs    int    `json:"runs"`              // number of ways in which the transactions were applied
	Failure string `json:"failure,omitempty"` // what was wrong in the first run that failed
}

// randomRuns is the number of runs with random batches for each test.
const randomRuns = 10

// TestOptions say how tests are run. The zero value works.
type TestOptions struct {
	Seed uint64 // of the random batches
	// DB is the address of a database to run the tests on. They use a schema or a database of
	// their own there, and remove it. Default: SQLite, in a folder for temporary files.
	DB string
}

// Test runs the tests of the file. It applies the transactions of each test one by one, all at
// once, in random batches, and on SQLite also with a crash before and after each commit. All runs
// must give the expected rows.
func (s *Sink) Test(ctx context.Context, o TestOptions) (results []TestResult, err error) {
	if err := s.source.requireLog("so it has no tests: waltz sink lint checks its SELECTs, and waltz sink verify compares its views with the source"); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "waltz-sink-test-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	plans := new(tables.Plans) // not those of the sink, whose views may be marked as broken instead of failing
	for i := range s.spec.file.Tests {
		t := &tester{sink: s.spec, test: &s.spec.file.Tests[i], dir: dir, server: o.DB, plans: plans}
		r := TestResult{Name: t.test.Name.Value, Line: t.test.Name.At.Line}
		err := t.prepare(ctx)
		for _, run := range t.runs(o.Seed) {
			if err != nil || ctx.Err() != nil {
				break
			}
			r.Runs++
			if err = run.do(ctx); err != nil {
				err = fmt.Errorf("%s: %w", run.name, err)
			}
		}
		if ctx.Err() != nil {
			return results, context.Cause(ctx)
		}
		if r.OK = err == nil; err != nil {
			r.Failure = err.Error()
		}
		results = append(results, r)
	}
	return results, nil
}

// tester runs one test.
type tester struct {
	sink       *spec
	test       *file.Test
	dir        string
	server     string // database to run on; "" means SQLite
	partitions [][]waltz.Committed
	empty      string // database with empty tables
	copies     int
	plans      *tables.Plans
	last       time.Time // of its latest transaction, which is the present time for materialized views
	unkept     error     // why SQLite can't keep the materialized views; it has ordinary ones then
}

// run is one way to apply the transactions.
type run struct {
	name string
	do   func(ctx context.Context) error
}

func (t *tester) runs(seed uint64) []run {
	all := []run{
		{"one transaction at a time", func(ctx context.Context) error { return t.run(ctx, func() int { return 1 }) }},
		{"all in one batch", func(ctx context.Context) error { return t.run(ctx, func() int { return 1 << 20 }) }},
	}
	if t.server == "" {
		all = append(all, run{"with a crash at each commit", t.crash})
	}
	for i := range randomRuns {
		random := rand.New(rand.NewPCG(seed, uint64(i)))
		var mu sync.Mutex
		size := func() int {
			mu.Lock()
			defer mu.Unlock()
			return 1 + random.IntN(len(t.test.Given))
		}
		all = append(all, run{fmt.Sprintf("in random batches (seed %d)", seed), func(ctx context.Context) error { return t.run(ctx, size) }})
	}
	return all
}

// firstTime is the time of a test's first transaction, if the test does not say another one.
var firstTime = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// prepare builds the log, and a database with empty tables.
func (t *tester) prepare(ctx context.Context) error {
	at := firstTime
	t.partitions = make([][]waltz.Committed, 1)
	for _, g := range t.test.Given {
		p := int(g.Partition.Value)
		if p < 0 || p > 1000 {
			return fmt.Errorf("line %d: partition %d: want 0 to 1000", g.At.Line, p)
		}
		for len(t.partitions) <= p {
			t.partitions = append(t.partitions, nil)
		}
		c, err := t.committed(&g, &at)
		if err != nil {
			return fmt.Errorf("line %d: %w", g.At.Line, err)
		}
		t.partitions[p] = append(t.partitions[p], c)
		if c.Time.After(t.last) {
			t.last = c.Time
		}
	}
	if t.server != "" {
		return nil
	}
	t.empty = filepath.Join(t.dir, fmt.Sprintf("%d.db", t.test.Name.At.Line))
	v, err := t.on(t.empty).OpenLog(ctx, givenlog.New(t.partitions, nil), applier.Options{})
	if d, _ := t.sink.db.dialect(); err != nil && d != sqldialect.SQLite && t.sink.rules.Materializes() { // their SQL is for another database
		t.empty, t.unkept = t.empty+".plain", err
		v, err = t.on(t.empty).OpenLog(ctx, givenlog.New(t.partitions, nil), applier.Options{})
		if err != nil {
			return fmt.Errorf("%w; the tests run on SQLite, so give --db if only your database knows this SQL", err)
		}
	}
	if err != nil {
		return err
	}
	return v.Close()
}

func (t *tester) committed(g *file.Given, at *time.Time) (waltz.Committed, error) {
	before := t.partitions[g.Partition.Value]
	c := waltz.Committed{Partition: waltz.Partition(g.Partition.Value), Key: g.Key.Value, Stamp: 1}
	if len(before) > 0 {
		c.ID = before[len(before)-1].ID + 1
	}
	if g.Tx.Given {
		if waltz.ID(g.Tx.Value) < c.ID {
			return c, fmt.Errorf("transaction %d comes after a later one", g.Tx.Value)
		}
		c.ID = waltz.ID(g.Tx.Value)
	}
	c.Header, _ = t.sink.headerOf(g) // Parse has checked it
	if g.Time.Value != "" {
		given, err := time.Parse(time.RFC3339Nano, g.Time.Value)
		if err != nil {
			return c, fmt.Errorf("time %q: want a time such as 2026-03-01T10:00:00Z", g.Time.Value)
		}
		*at = given.UTC()
	}
	c.Time = *at
	*at = at.Add(time.Second)
	data, err := g.Data.JSON()
	if err == nil {
		c.Data, err = t.sink.rules.Encode(data)
	}
	c.DataLen = len(c.Data)
	return c, err
}

// headerOf returns the header of a transaction of a test. With header, a test can give one that the sink
// does not read.
func (s *spec) headerOf(g *file.Given) (waltz.Header, error) {
	var header int32
	var err error
	switch {
	case g.Kind.Value != "" && g.Header.Value != "":
		err = errors.New("a transaction has a kind or a header, not both")
	case g.Kind.Value != "":
		header, err = s.rules.Header(g.Kind.Value)
	case g.Header.Value != "":
		header, err = expr.Kinds{}.Add(g.Header.Value)
	case len(s.rules.Headers) > 0:
		header = s.rules.Headers[0]
	}
	return waltz.Header(header), err
}

// on returns the sink with another database. The policy is to stop, so that the test sees
// errors.
func (t *tester) on(db string) *Sink {
	other, plain := *t.sink, *t.sink.rules
	plain.Decode = nil
	plain.MarkBroken = false
	other.plans = t.plans
	other.pinned = true
	other.unjudged = true
	other.options.Partitions = nil
	other.frozen = cmp.Or(t.last, firstTime)
	other.rules, other.foreignSQL = &plain, !strings.Contains(db, "://")
	if other.db.address = db; !strings.Contains(db, "://") {
		if other.db.address = "sqlite://" + db; t.unkept != nil {
			other.plans = nil
		}
	}
	other.file.Errors, other.file.HA.Value = file.Errors{}, ""
	other.start = startPosition{}
	other.file.Target.Tables.Value = ""
	return newLogSink(&other)
}

// copy returns a copy of a database, as a crash at this moment would leave it.
func (t *tester) copy(from string) (string, error) {
	t.copies++
	to := fmt.Sprintf("%s.%d", t.empty, t.copies)
	for _, suffix := range []string{"", "-wal"} {
		data, err := os.ReadFile(from + suffix)
		if suffix != "" && errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err == nil {
			err = os.WriteFile(to+suffix, data, 0o600)
		}
		if err != nil {
			return "", err
		}
	}
	return to, nil
}

// run applies the transactions in batches of some sizes, and checks the result.
func (t *tester) run(ctx context.Context, size func() int) error {
	if t.server != "" {
		return t.runOnServer(ctx, size)
	}
	db, err := t.copy(t.empty)
	if err != nil {
		return err
	}
	return t.finish(ctx, db, size, nil)
}

func (t *tester) runOnServer(ctx context.Context, size func() int) error {
	if _, err := dialectOf(t.server); err != nil {
		return err
	}
	return sqldb.WithScratch(ctx, t.server, "waltz_test_", func(db string) error { return t.finish(ctx, db, size, nil) })
}

// crash applies the transactions in batches of one. Before and after each commit, it copies the
// database and goes on with the copy, too, as after a crash.
func (t *tester) crash(ctx context.Context) error {
	db, err := t.copy(t.empty)
	if err != nil {
		return err
	}
	one := func() int { return 1 }
	var mu sync.Mutex
	var copies []string
	var copying error
	err = t.finish(ctx, db, one, func(_ waltz.Partition, stage driver.Stage) {
		if stage != driver.StageWorked && stage != driver.StageCommitted {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		file, err := t.copy(db)
		copies, copying = append(copies, file), errors.Join(copying, err)
	})
	if err = errors.Join(err, copying); err != nil {
		return err
	}
	for _, file := range copies {
		if err := t.finish(ctx, file, one, nil); err != nil {
			return err
		}
	}
	return nil
}

// finish applies all transactions that the database lacks, and checks the result.
func (t *tester) finish(ctx context.Context, db string, size func() int, stage func(waltz.Partition, driver.Stage)) error {
	sink := t.on(db)
	err := t.apply(ctx, sink, size, stage)
	if err := t.checkError(err); err != nil || t.test.ExpectError != nil {
		return err
	}
	return t.check(ctx, sink)
}

// apply applies all transactions that the database lacks.
func (t *tester) apply(ctx context.Context, sink *Sink, size func() int, stage func(waltz.Partition, driver.Stage)) error {
	log := givenlog.New(t.partitions, size)
	v, err := sink.OpenLog(ctx, log, applier.Options{Hooks: applier.Hooks{Applied: log.Applied, Stage: stage}})
	if err != nil {
		return err
	}
	ends := map[waltz.Partition]waltz.ID{}
	for p, all := range t.partitions {
		if len(all) > 0 {
			ends[waltz.Partition(p)] = all[len(all)-1].ID
		}
	}
	err = whileRunning(ctx, v, func(ctx context.Context) error { return waitForAll(ctx, v, ends) })
	return errors.Join(err, v.Close())
}

// checkError compares the error of a run with the one that the test expects.
func (t *tester) checkError(err error) error {
	want := t.test.ExpectError
	wrong, is := errors.AsType[*applier.TransactionError](err)
	switch {
	case want == nil:
		return err
	case err == nil:
		return fmt.Errorf("every transaction was applied, but transaction %d should fail", want.Tx.Value)
	case !is:
		return err
	}
	code, rule := wrong.Fault.Code, ""
	if e, is := errors.AsType[*rules.Error](err); is {
		code, rule = cmp.Or(e.Code, code), e.Rule
	}
	if int64(wrong.ID) != want.Tx.Value || want.Code.Value != "" && want.Code.Value != code || want.Rule.Value != "" && !strings.HasSuffix(rule, "/"+want.Rule.Value) {
		return fmt.Errorf("transaction %d should fail with %s %s, but this happened: %w", want.Tx.Value, want.Code, want.Rule, err)
	}
	return nil
}

// check compares the tables with the expected rows.
func (t *tester) check(ctx context.Context, sink *Sink) error {
	for _, table := range t.test.Expect {
		got, err := sink.Rows(ctx, table.Key)
		if err != nil && t.unkept != nil {
			return fmt.Errorf("%w: the tests run on SQLite, so give --db for the SQL of another database", err)
		}
		if err != nil {
			return err
		}
		if err := compare(table.Key, table.Value, got); err != nil {
			return err
		}
	}
	return nil
}

// compare returns an error unless each expected row is there, and no other one.
func compare(table string, want []file.Expected, got *Rows) error {
	rest := slices.Clone(got.Rows)
	var wrong []string
	for _, w := range want {
		if w.None {
			continue
		}
		i := slices.IndexFunc(rest, func(r []Cell) bool { return got.match(w, r) })
		if i < 0 {
			cells := make([]string, len(w.Cells))
			for i, c := range w.Cells {
				cells[i] = c.Key + ": " + expected(c.Value)
			}
			wrong = append(wrong, "missing:      "+strings.Join(cells, ", "))
			continue
		}
		rest = slices.Delete(rest, i, i+1)
	}
	for _, r := range rest {
		cells := make([]string, len(r))
		for i, c := range r {
			cells[i] = got.Columns[i] + ": " + c.String()
		}
		wrong = append(wrong, "not expected: "+strings.Join(cells, ", "))
	}
	if len(wrong) == 0 {
		return nil
	}
	return fmt.Errorf("table %s has other rows\n  %s", table, strings.Join(wrong, "\n  "))
}

func expected(v yamlfile.Raw) string {
	if v.Null() {
		return "null"
	}
	text, _ := v.Text()
	return text
}

// match reports whether a row has the expected values. The row can have more columns.
func (r *Rows) match(want file.Expected, row []Cell) bool {
	for _, w := range want.Cells {
		i := slices.Index(r.Columns, w.Key)
		if i < 0 || w.Value.Null() != row[i].Null {
			return false
		}
		text := expected(w.Value)
		if r.types != nil {
			text = normal(text, r.types[i])
		}
		if !row[i].Null && text != row[i].Text && (r.types != nil || !sameNumber(text, row[i].Text)) {
			return false
		}
	}
	return true
}

// sameNumber reports whether an expected number with a point is the value of an SQL view. SQLite
// writes 1.50 as 1.5.
func sameNumber(want, got string) bool {
	a, b := expr.ParseDecimal([]byte(want)), expr.ParseDecimal([]byte(got))
	if !strings.Contains(want, ".") || !a.Valid() || !b.Valid() {
		return false
	}
	f, _ := strconv.ParseFloat(want, 64) // it is a number
	return a.Equal(b).Value() == true || got != derivedText(f, 0) && got == withoutNoise(f, 0)
}
