package sinks

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memlog"
	"github.com/waltz-log/waltz/internal/matview/verify"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/waltz"
)

// derivedView is an entry of derived in a sink file.
type derivedView struct {
	View, SQL    string
	Materialized bool
}

// viewJudge is a reader who compares the materialized views of a sink file with their SELECTs.
type viewJudge struct {
	report
	file  string
	views []derivedView
	clock string // the table of the sink's clock, if a view reads it

	about   string                     // what has happened last, for failures
	results map[string]map[string]bool // of each view, all that it has shown
}

func newViewJudge(t *testing.T, db, file string) *viewJudge {
	var parsed struct{ Derived []derivedView }
	require.NoError(t, yaml.Unmarshal([]byte(file), &parsed))
	j := &viewJudge{report: newReport(t, db), file: file, results: map[string]map[string]bool{}, about: "at the start"}
	for _, v := range parsed.Derived {
		if v.Materialized {
			j.views, j.results[v.View] = append(j.views, v), map[string]bool{}
		}
	}
	require.NotEmpty(t, j.views)
	return j
}

func (r report) dialect() sqldialect.Dialect {
	switch {
	case r.on("postgres"):
		return sqldialect.PostgreSQL
	case r.on("mysql"):
		return sqldialect.MySQL
	}
	return sqldialect.SQLite
}

// must ends the test after an error, with all that is needed to understand it.
func (j *viewJudge) must(err error) {
	j.Helper()
	if err != nil {
		_, derived, _ := strings.Cut(j.file, "\nderived:\n")
		j.Fatalf("%s: %v\n%s\nall views:\n%s", j.Name(), err, j.about, derived)
	}
}

// compare reads each view and runs its SELECT, all in one snapshot. A view over another one is judged by the
// rows which that one shows, and those are judged before.
func (j *viewJudge) compare() {
	j.Helper()
	j.inSnapshot(func(conn *sql.Conn) {
		j.Helper()
		for _, v := range j.views {
			got, want := j.read(conn, "SELECT * FROM "+v.View), j.read(conn, j.atClock(conn, v.SQL))
			if wrong := got.differences(want); wrong != "" {
				j.must(fmt.Errorf("view %s is not its SELECT\n%s\n%s", v.View, v.SQL, wrong))
			}
			j.results[v.View][want.String()] = true
		}
	})
}

// atClock returns a query in which the present is the time of the sink's clock. On PostgreSQL and SQLite,
// that does not reach into the views that it reads, so those that read the clock must be materialized.
func (j *viewJudge) atClock(conn *sql.Conn, query string) string {
	j.Helper()
	if j.clock == "" {
		return query
	}
	now, err := verify.Clock(j.Context(), conn, j.dialect(), j.clock)
	j.must(err)
	return j.at(conn, query, now)
}

// at returns a query in which the present is a given time.
func (j *viewJudge) at(conn *sql.Conn, query string, now time.Time) string {
	j.Helper()
	setup, query := verify.At(j.dialect(), query, now)
	if setup != "" {
		_, err := conn.ExecContext(j.Context(), setup)
		j.must(err)
	}
	return query
}

// lively reports whether a view has had rows, and then other rows.
func (j *viewJudge) lively(view string) bool {
	n := len(j.results[view])
	return n > 2 || n == 2 && !j.results[view][""]
}

func (j *viewJudge) allLively() {
	j.Helper()
	for _, v := range j.views {
		require.True(j, j.lively(v.View), "view %s was empty or constant, which proves nothing", v.View)
	}
}

// settings returns the statements after which the database's SELECT can be the judge.
func (j *viewJudge) settings() []string {
	switch {
	case j.on("postgres"):
		return []string{"SET LOCAL jit = off"}
	case j.on("mysql"):
		return []string{
			// By default, only the beginning of a text counts.
			"SET SESSION max_sort_length = 32768 /*M! , sort_buffer_size = 16777216 */",
			// With these optimizations, MariaDB gets some SELECTs wrong.
			"SET SESSION optimizer_switch = 'semijoin=off' /*M! , optimizer_switch = 'semijoin=off,exists_to_in=off,split_materialized=off,condition_pushdown_for_derived=off' */",
		}
	}
	return nil
}

func (j *viewJudge) inSnapshot(do func(conn *sql.Conn)) {
	j.Helper()
	begin := []string{"BEGIN"}
	switch {
	case j.on("postgres"):
		begin = []string{"BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"}
	case j.on("mysql"):
		begin = []string{"SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", "START TRANSACTION WITH CONSISTENT SNAPSHOT"}
	}
	conn, err := j.pool.Conn(j.Context())
	j.must(err)
	defer conn.Close()
	defer conn.ExecContext(j.Context(), "ROLLBACK")
	for _, statement := range append(begin, j.settings()...) {
		_, err := conn.ExecContext(j.Context(), statement)
		j.must(err)
	}
	do(conn)
}

// shows returns the rows of a query, sorted, as in `1 "a", 2 null`.
func (j *viewJudge) shows(query string) (rows string) {
	j.Helper()
	j.inSnapshot(func(conn *sql.Conn) { rows = j.read(conn, query).String() })
	return rows
}

func (j *viewJudge) read(conn *sql.Conn, query string) queryResult {
	j.Helper()
	result, err := readResult(j.Context(), conn, query)
	if err != nil {
		j.must(fmt.Errorf("%s: %w", query, err))
	}
	return result
}

// queryResult has the rows of a query, without their order.
type queryResult struct {
	columns []string
	rows    []resultRow
}

type resultRow struct {
	text  string
	cells []resultCell
}

// resultCell is a value. Equal numbers have the same text, whatever their types are.
type resultCell struct {
	text    string
	number  float64 // NaN if it is none
	rounded bool
}

func readResult(ctx context.Context, conn *sql.Conn, query string) (result queryResult, err error) {
	rows, err := conn.QueryContext(ctx, query)
	if err != nil {
		return result, err
	}
	defer rows.Close()
	types, err := rows.ColumnTypes()
	if err != nil {
		return result, err
	}
	values, to := make([]any, len(types)), make([]any, len(types))
	for i, c := range types {
		result.columns, to[i] = append(result.columns, c.Name()), &values[i]
	}
	for rows.Next() {
		if err := rows.Scan(to...); err != nil {
			return result, err
		}
		cells, texts := make([]resultCell, len(values)), make([]string, len(values))
		for i, v := range values {
			cells[i] = newResultCell(v, types[i].DatabaseTypeName())
			texts[i] = cells[i].text
		}
		result.rows = append(result.rows, resultRow{strings.Join(texts, " "), cells})
	}
	slices.SortFunc(result.rows, func(a, b resultRow) int { return strings.Compare(a.text, b.text) })
	return result, rows.Err()
}

func newResultCell(value any, typ string) resultCell {
	switch v := value.(type) {
	case nil:
		return resultCell{text: "null", number: math.NaN()}
	case []byte:
		return newResultCell(string(v), typ)
	case time.Time: // SQLite's driver gives a time or a text for the same date, depending on the column
		return newResultCell(strings.TrimSuffix(v.UTC().Format(time.RFC3339Nano), "T00:00:00Z"), "")
	case float64:
		return resultCell{text: strconv.FormatFloat(v, 'f', -1, 64), number: v, rounded: true}
	case int64, uint64:
		return newResultCell(fmt.Sprint(v), "NUMERIC")
	case string:
		if typ == "NUMERIC" || typ == "DECIMAL" {
			if n, ok := new(big.Rat).SetString(v); ok {
				digits, _ := n.FloatPrec()
				number, _ := n.Float64()
				return resultCell{text: n.FloatString(digits), number: number, rounded: digits > 12} // only a quotient has so many
			}
		}
		return resultCell{text: `"` + v + `"`, number: math.NaN()}
	}
	return resultCell{text: fmt.Sprint(value), number: math.NaN()}
}

// near allows rounded numbers a relative error of 1e-9, and one of 1e-12 where terms cancel each other.
func (c resultCell) near(d resultCell) bool {
	return c.text == d.text || (c.rounded || d.rounded) && math.Abs(c.number-d.number) <= 1e-9*max(math.Abs(c.number), math.Abs(d.number), 1e-3)
}

func (r queryResult) String() string {
	texts := make([]string, len(r.rows))
	for i, row := range r.rows {
		texts[i] = row.text
	}
	return strings.Join(texts, ", ")
}

// differences returns the rows that only a view or only its SELECT has. Equal rows count each.
func (r queryResult) differences(want queryResult) string {
	if !slices.Equal(r.columns, want.columns) {
		return fmt.Sprintf("the view has the columns %q, and the SELECT %q", r.columns, want.columns)
	}
	if r.String() == want.String() {
		return ""
	}
	missing, extra := slices.Clone(want.rows), []resultRow(nil)
	for _, row := range r.rows {
		switch i := slices.IndexFunc(missing, func(m resultRow) bool { return slices.EqualFunc(m.cells, row.cells, resultCell.near) }); i {
		case -1:
			extra = append(extra, row)
		case 0:
			missing = missing[1:]
		default:
			missing = slices.Delete(missing, i, i+1)
		}
	}
	if len(missing)+len(extra) == 0 {
		return ""
	}
	some := func(rows []resultRow) string {
		return fmt.Sprintf("%d rows: %s", len(rows), abridged(queryResult{rows: rows[:min(len(rows), 10)]}.String()))
	}
	return fmt.Sprintf("columns %v; the SELECT has %d rows\nonly in the view, %s\nonly in the SELECT, %s", r.columns, len(want.rows), some(extra), some(missing))
}

var longRun = regexp.MustCompile(`xxxx+|XXXX+|[xX][^\pL ]{100,}[^\pL ",]`)

// abridged shortens the long texts.
func abridged(s string) string {
	return longRun.ReplaceAllStringFunc(s, func(run string) string { return fmt.Sprintf("%c{%d}", run[0], len(run)) })
}

// judgedSink is a running sink whose views are compared after each batch.
type judgedSink struct {
	*viewJudge
	sink    *Sink
	log     *memlog.Log
	view    View
	running context.Context // ends with the sink, with its error as the cause
	batches int
}

// judgedStart is the time of a judged sink's clock until [judgedSink.tickTo] moves it.
var judgedStart = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// startJudged runs a sink file until the end of the test.
func startJudged(t *testing.T, db, file string, partitions int) *judgedSink {
	t.Helper()
	s := &judgedSink{viewJudge: newViewJudge(t, db, file), log: memlog.New("judged", partitions)}
	sink, err := parseUnjudged("judged.yaml", file, db)
	s.must(err)
	sink.spec.frozen = judgedStart
	s.follow(sink)
	s.view, err = sink.OpenLog(t.Context(), s.log, applier.Options{})
	s.must(err)
	running, end := context.WithCancelCause(context.WithoutCancel(t.Context()))
	s.running = running
	go func() { end(s.view.Run(t.Context())) }()
	t.Cleanup(func() {
		<-running.Done()
		require.NoError(t, s.view.Close())
	})
	s.compare()
	return s
}

// follow sets the sink whose views the database has.
func (s *judgedSink) follow(sink *Sink) {
	plan, _ := sink.spec.layout(s.dialect(), s.log.Partitions()).Plan()
	s.sink = sink
	s.clock = plan.Clock()
}

// tickTo moves the clock, forwards or backwards. Then it compares.
func (s *judgedSink) tickTo(now time.Time) {
	s.Helper()
	s.about = fmt.Sprint("after the tick to ", now)
	other := newLogSink(new(*s.sink.spec))
	other.spec.frozen = now
	s.must(other.Materialize(s.Context()))
	s.compare()
}

// edit lets another instance fill the views of a new file. It calls meanwhile at each stage of the
// fill, and compares the new views afterwards.
func (s *judgedSink) edit(file string, meanwhile func()) {
	s.Helper()
	judge := newViewJudge(s.T, s.db, file)
	judge.about = "at the fill"
	sink, err := parseUnjudged("judged.yaml", file, s.db)
	judge.must(err)
	sink.spec.frozen = judgedStart
	sink.spec.reached = func(string) { meanwhile() }
	judge.must(sink.Materialize(s.Context()))
	s.viewJudge = judge
	s.follow(sink)
	s.compare()
}

// apply gives each partition its transactions as one batch, all at the same time. Then it compares.
func (s *judgedSink) apply(partitions ...[]waltz.Transaction) {
	s.Helper()
	s.batches++
	s.about = fmt.Sprintf("after batch %d:", s.batches)
	marks := map[waltz.Partition]waltz.ID{}
	for p, all := range partitions {
		for _, tx := range all {
			s.about += fmt.Sprintf("\n  partition %d: %.2000s", p, strings.ReplaceAll(emptyList.ReplaceAllString(abridged(string(tx.Data)), ""), ",}", "}"))
		}
	}
	for p, all := range partitions {
		if len(all) > 0 {
			marks[waltz.Partition(p)] = s.log.Append(waltz.Partition(p), all...)
		}
	}
	ctx, cancel := context.WithTimeout(s.running, 3*time.Minute) // a sink that tries again forever must say why
	defer cancel()
	for p, mark := range marks {
		if err := s.view.WaitFor(ctx, p, mark); err != nil {
			for _, status := range s.view.Status() {
				if status.Err != nil {
					err = fmt.Errorf("%w\npartition %d: %w", err, status.Partition, status.Err)
				}
			}
			cancel()
			s.must(fmt.Errorf("the sink does not go on: %w (%w)", err, context.Cause(ctx)))
		}
	}
	s.compare()
}

// verified returns what verify says about the materialized views.
func (s *judgedSink) verified() []Verified {
	s.Helper()
	v := &verifier{sink: s.sink.spec, shown: true, options: VerifyOptions{Progress: func(string) {}}}
	v.layout = s.sink.spec.layout(s.dialect(), s.log.Partitions())
	s.must(s.sink.spec.db.withRegistry(func(r *registry.Registry) (err error) {
		v.schema, err = r.Catalog().Schema(s.Context())
		v.selects = v.layout.Definitions(v.schema)
		return err
	}))
	var err error
	v.tx, err = s.pool.BeginTx(s.Context(), nil)
	s.must(err)
	defer v.tx.Rollback()
	for _, statement := range s.settings() {
		_, err := v.tx.ExecContext(s.Context(), statement)
		s.must(err)
	}
	plan, _ := v.layout.Plan()
	all, err := v.compareViews(s.Context(), plan, plan.Views)
	s.must(err)
	return all
}

// allVerified checks that verify finds all materialized views right.
func (s *judgedSink) allVerified() {
	s.Helper()
	for _, found := range s.verified() {
		if len(found.Wrong) > 0 || found.NotChecked != "" {
			s.must(fmt.Errorf("verify does not find a view right: %s", abridged(fmt.Sprintf("%+v", found))))
		}
	}
}

var emptyList = regexp.MustCompile(`"\w+":\[\],?`)

// parseUnjudged loads a file whose SELECTs need not be exact, because the test judges their results itself.
func parseUnjudged(path, text, db string) (*Sink, error) {
	s, err := Parse(path, []byte(text), Options{DB: db})
	s.spec.unjudged = true
	return s, err
}
