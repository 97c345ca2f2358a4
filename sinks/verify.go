package sinks

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/matview/verify"
	"github.com/waltz-log/waltz/internal/sql/schemaguard"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/sinks/internal/unseen"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
	"github.com/waltz-log/waltz/waltz"
)

// Verified is the result of one check.
type Verified struct {
	Check string   `json:"check"` // name of a check of the file, or of a table
	Rows  int      `json:"rows"`  // number of rows that were compared
	Wrong []string `json:"wrong"` // what is wrong; at most 20 rows

	// Differs means that the check is that of a table, whose rows are not those of the log or the source.
	// [BuildOptions.Force] repairs that, or for a captured source [Sink.Rebuild].
	Differs bool `json:"differs,omitempty"`

	// Behind is the number of transactions in the log that the tables don't have yet. Only the first
	// check has it.
	Behind int64 `json:"behind,omitempty"`

	// SampleOf is the number of rows in the table, if only a sample of them was checked. Otherwise it is 0.
	SampleOf int `json:"sample_of,omitempty"`

	// Note says what else to know about the check, such as of a materialized view.
	Note string `json:"note,omitempty"`

	// NotChecked says why there is no verdict. For example, a materialized view differs from a SELECT
	// that has several right results, or a check reads a broken view. Wrong is empty then.
	NotChecked string `json:"not_checked,omitempty"`

	// SkippedKinds has the kinds with locks that have no rule, and are not in source.ignore. Only the first check has it.
	SkippedKinds []SkippedKind `json:"skipped_kinds,omitempty"`
}

// SkippedKind is the first transaction with locks of a kind that a sink skips.
type SkippedKind = viewstate.SkippedKind

// VerifyOptions are the options of [Sink.VerifyWith].
type VerifyOptions struct {
	// Sample asks for a random sample of about so many rows of each table. Default: all rows.
	Sample int
	// Progress is called now and then with a line that says how far the work is. Default: none.
	Progress func(line string)
	// NoRecord keeps the verdict from being stored with the tables. By default it is, if the user may write there. After
	// a check has found something wrong, waltz status is bad until that check passes in a verification of all rows, or
	// its tables are built again.
	NoRecord bool
}

const (
	wrongMax       = 20       // largest number of wrong rows that are reported for a check
	replayBytesMax = 32 << 20 // rows beyond that go to temporary files
)

// Verify is [Sink.VerifyWith] for a sample of about keys rows of each table. 0 means all rows.
func (s *Sink) Verify(ctx context.Context, client *waltz.Client, keys int) ([]Verified, error) {
	return s.VerifyWith(ctx, client, VerifyOptions{Sample: keys})
}

// VerifyWith compares the tables of the file's version with the log, even if readers see another version.
// First it looks for transactions that the tables lack. Then it computes the rows again from the whole
// log, runs the checks of the file, and compares each materialized view with its SELECT. The tables are read in one state, so the sink can go on at the
// same time. Large tables need temporary files.
//
// If the source is captured, client may be nil. Then the mirrors and all views are compared with the source, at one
// position of it. The sink must be running, in any process, and stands still for a moment.
func (s *Sink) VerifyWith(ctx context.Context, client *waltz.Client, o VerifyOptions) ([]Verified, error) {
	if o.Progress == nil {
		o.Progress = func(string) {}
	}
	run := func() ([]Verified, error) { return s.source.verify(ctx, client, o, replayBytesMax) }
	if o.NoRecord {
		return run()
	}
	return s.verifyAndRecord(ctx, run)
}

func (src logSource) verify(ctx context.Context, client *waltz.Client, o VerifyOptions, bytesMax int) ([]Verified, error) {
	s, err := src.current(ctx)
	if err != nil {
		return nil, err
	}
	v := &verifier{sink: s, client: client, options: o, bytesMax: bytesMax}
	err = s.db.withRegistry(func(r *registry.Registry) error {
		version, err := r.Find(ctx, s.rules.Name, s.rules.Version)
		v.layout, v.start, v.shown = s.layout(r.Dialect, client.Partitions()), version.Start, version.Shown
		if err != nil {
			return err
		}
		v.schema, err = r.Catalog().Schema(ctx)
		v.selects = v.layout.Definitions(v.schema)
		return err
	})
	if err != nil {
		return nil, err
	}
	db, err := sqldb.Share(s.db.address)
	if err != nil {
		return nil, err
	}
	defer db.Close()
	v.tx, err = beginReading(ctx, db, v.layout.Dialect)
	if err != nil {
		return nil, err
	}
	defer func() { _ = v.tx.Rollback() }() // it has only read
	if err := v.readMarks(ctx); err != nil {
		return nil, err
	}
	v.tally = s.newTally(ctx, applier.FromClient(client), v.set, v.start)
	all, err := v.all(ctx)
	if err != nil {
		return all, err
	}
	if err := schemaguard.Confirm(ctx, sqltable.Standard(v.tx), v.layout.Dialect); err != nil {
		return nil, err
	}
	_ = v.tx.Rollback() // SQLite has only this connection

	if v.unfit {
		return all, nil
	}

	misspelled, err := s.misspelled(ctx, v.tally)
	if len(misspelled) > 0 {
		all = append(all, Verified{Check: "names of kinds and fields", Wrong: xslices.Map(misspelled, Mistake.String)})
	}
	return all, err
}

// beginReading begins a transaction that sees one state of a database. The pool must be new.
func beginReading(ctx context.Context, db *sql.DB, d sqldialect.Dialect) (*sql.Tx, error) {
	if d == sqldialect.SQLite {
		// A check may sort a large table. The pool has only this connection, and uses it again.
		if _, err := db.ExecContext(ctx, "PRAGMA temp_store = FILE"); err != nil {
			return nil, err
		}
	}
	return sqltable.BeginUntimedSnapshot(ctx, db, d)
}

type verifier struct {
	sink     *spec
	layout   tables.Layout
	options  VerifyOptions
	bytesMax int
	tx       *sql.Tx
	tally    *unseen.Tally
	client   *waltz.Client
	shown    bool                                  // readers see the file's version
	unfit    bool                                  // the marks are not consistent with the log
	start    []int64                               // high-water marks from which the sink began
	schema   string                                // that has the sink's views
	selects  map[string]string                     // of the views, by name
	broken   map[string]upkeep.Failure             // materialized views, by name
	set      partset.Set                           // the partitions that the tables have
	marks    []waltz.ID                            // by partition; None outside of the set
	missing  map[waltz.Partition]map[waltz.ID]bool // transactions that the tables lack
	open     map[waltz.Partition]int               // number of those that nobody has discarded
}

// checkLog calls [Version.Check] for the state that is verified.
func (v *verifier) checkLog(ctx context.Context, logID string) error {
	version := Version{Sink: v.sink.rules.Name, Version: v.sink.rules.Version, LogID: logID}
	for _, p := range v.set {
		version.Partitions = append(version.Partitions, Partition{Partition: p, HighWaterMark: v.marks[p]})
	}
	return version.Check(ctx, v.client)
}

// readMarks reads how far the tables are, and which transactions could not be applied.
func (v *verifier) readMarks(ctx context.Context) error {
	v.marks = slices.Repeat([]waltz.ID{waltz.None}, v.client.Partitions())
	v.missing, v.open = map[waltz.Partition]map[waltz.ID]bool{}, map[waltz.Partition]int{}
	state := viewstate.On(sqltable.Standard(v.tx), v.layout.Dialect)
	view := viewstate.View{Name: v.sink.rules.Name, Version: v.sink.rules.Version}
	marks, err := state.Marks(ctx, view)
	if err != nil {
		return err
	}
	for _, m := range marks {
		if m.Skipped > 0 {
			return fmt.Errorf("the tables lack %d transactions of partition %d that were skipped, so they can't be verified", m.Skipped, m.Partition)
		}
		if int(m.Partition) < len(v.marks) {
			v.marks[m.Partition] = m.HighWaterMark
			v.set = append(v.set, m.Partition)
		}
	}
	if len(v.start) != len(v.marks) {
		return fmt.Errorf("version %d of sink %s was made from a log with another number of partitions, %d and not %d: verify it with that log",
			v.sink.rules.Version, v.sink.rules.Name, len(v.start), len(v.marks))
	}
	if len(marks) == 0 {
		return fmt.Errorf("the database has no version %d of sink %s for this log: waltz sink run creates it", v.sink.rules.Version, v.sink.rules.Name)
	}
	if err := v.checkLog(ctx, marks[0].LogID); err != nil {
		return err
	}
	return state.EachLetter(ctx, view, func(l viewstate.Letter) {
		if v.missing[l.Partition] == nil {
			v.missing[l.Partition] = map[waltz.ID]bool{}
		}
		v.missing[l.Partition][l.ID] = true
		if !l.Discarded {
			v.open[l.Partition]++
		}
	})
}

// complete looks for transactions that the tables lack. Being behind is not wrong.
func (v *verifier) complete(ctx context.Context) (Verified, error) {
	out := Verified{Check: "all transactions", Wrong: []string{}}
	if len(v.set) < len(v.marks) {
		out.Note = "the tables have only " + v.set.String()
	}
	state := viewstate.On(sqltable.Standard(v.tx), v.layout.Dialect)
	rows, err := viewfit.Rows(ctx, state, viewstate.View{Name: v.sink.rules.Name, Version: v.sink.rules.Version})
	if err != nil {
		return out, err
	}
	if err := fitError(ctx, v.client, rows); viewfit.Of(err).Unfit() {
		v.unfit = true
		out.Wrong = strings.Split(err.Error(), "\n")
	} else if err != nil {
		return out, err
	}
	if err := v.addSkippedKinds(ctx, &out); err != nil {
		return out, err
	}
	for _, p := range v.set {
		end, err := v.client.HighWaterMark(ctx, p)
		if err != nil {
			return out, err
		}
		out.Behind += max(0, int64(end-v.marks[p]))
		if n := v.open[p]; n > 0 {
			out.Wrong = append(out.Wrong, fmt.Sprintf("partition %d has %d dead letters: waltz dead list shows them", p, n))
		}
	}
	return out, nil
}

func (v *verifier) addSkippedKinds(ctx context.Context, out *Verified) error {
	record, err := v.sink.skipRecord(ctx, sqltable.Standard(v.tx), v.layout.Dialect)
	if err != nil {
		return err
	}
	out.SkippedKinds = record.Uncovered(func() map[waltz.Header]string { return concern.KindNames(ctx, v.client) })
	if gap := record.Gap(); gap != "" {
		out.Note = strings.TrimPrefix(out.Note+"; not all skipped kinds are known: "+gap, "; ")
	}
	return nil
}

func (v *verifier) all(ctx context.Context) ([]Verified, error) {
	first, err := v.complete(ctx)
	if err != nil {
		return nil, err
	}
	filled, err := viewhost.Filled(ctx, v.layout, v.tx)
	if err != nil {
		return nil, err
	}
	if v.broken, err = viewhost.Broken(ctx, v.layout, sqltable.Standard(v.tx)); err != nil {
		return nil, err
	}
	plan, _ := v.layout.Plan()
	if plan != nil && len(filled) < len(plan.Views) {
		v.layout = v.layout.Plain()
	}
	for _, d := range v.sink.rules.Derived {
		if _, err := v.check(ctx, rules.Check{SQL: "SELECT * FROM " + v.layout.Dialect.Quote(d.Name) + " LIMIT 0"}); err != nil {
			return nil, fmt.Errorf("derived view %s: %w; if the sink has not run since its file or Waltz was changed, run it first", d.Name, err)
		}
	}
	compared, err := v.compare(ctx)
	if err != nil {
		return nil, err
	}
	for i := range compared {
		compared[i].Differs = len(compared[i].Wrong) > 0
	}
	out, err := v.appendChecks(ctx, append([]Verified{first}, compared...))
	if err != nil {
		return nil, err
	}
	views, err := v.compareViews(ctx, plan, filled)
	return append(out, views...), err
}

// appendChecks runs the checks of the file, and appends their results.
func (v *verifier) appendChecks(ctx context.Context, out []Verified) ([]Verified, error) {
	for i, c := range v.sink.rules.Verify {
		v.options.Progress(fmt.Sprintf("running check %d of %d", i+1, len(v.sink.rules.Verify)))
		r, err := v.check(ctx, c)
		if err != nil {
			return nil, fmt.Errorf("check %s: %w", c.Name, err)
		}
		out = append(out, r)
	}
	return out, nil
}

// check runs a check of the file. It must find no rows.
func (v *verifier) check(ctx context.Context, c rules.Check) (Verified, error) {
	out := Verified{Check: c.Name, Wrong: []string{}}
	if out.NotChecked = v.unreadable(c.SQL); out.NotChecked != "" {
		return out, nil
	}
	rows, err := v.tx.QueryContext(ctx, v.layout.Bind(v.schema, c.SQL, v.shown))
	if err != nil {
		return out, err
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

// compareViews compares each materialized view with its SELECT, which the database runs on the tables.
func (v *verifier) compareViews(ctx context.Context, plan *ivm.Plan, filled []*ivm.View) (all []Verified, err error) {
	if plan == nil {
		return nil, nil
	}
	if err := sqltable.ExecAll(ctx, sqltable.Standard(v.tx), upkeep.Unlimited(v.layout.Dialect)...); err != nil {
		return nil, err
	}
	for _, view := range plan.Views {
		out := Verified{Check: viewPrefix + view.Name, Wrong: []string{}}
		v.options.Progress("comparing view " + view.Name + " with its SELECT")
		switch failure, broken := v.broken[view.Name]; {
		case broken:
			out.Wrong = append(out.Wrong, brokenSince(failure))
		case slices.Contains(filled, view):
			err = v.compareView(ctx, plan, view, &out)
		case v.shown:
			out.Wrong = append(out.Wrong, "the database does not keep it as the file has it: waltz sink rebuild fills it")
		default:
			out.NotChecked = "it is not filled until the version has caught up"
		}
		if err != nil {
			return nil, fmt.Errorf("materialized view %s: %w", view.Name, err)
		}
		all = append(all, out)
	}
	return all, nil
}

const forgiven = "it breaks ties or rounds in another way than the SELECT did, which is as right"

func brokenSince(f upkeep.Failure) string {
	return fmt.Sprintf("it has been broken since %s: %s", f.Since.Format(time.RFC3339), f.Reason)
}

func (v *verifier) compareView(ctx context.Context, plan *ivm.Plan, view *ivm.View, out *Verified) error {
	if err := v.tx.QueryRowContext(ctx, "SELECT count(*) FROM ("+view.Select+") AS v").Scan(&out.Rows); err != nil {
		return err
	}
	compared := verify.View{Columns: view.Columns, Stored: view.Select, Select: v.selects[view.Name], Clock: plan.ClockOf(view.Name)}
	found, err := verify.Compare(ctx, v.tx, v.layout.Dialect, compared)
	out.Wrong = append(out.Wrong, found.Wrong...)
	out.NotChecked = found.NotChecked
	if found.Forgiven {
		out.Note = forgiven
	}
	return err
}

// unreadable returns why a query can't be run on the materialized views as they are, or "".
func (v *verifier) unreadable(query string) string {
	whole := v.sink.layout(v.layout.Dialect, len(v.marks))
	for _, name := range whole.Mentioned(query) {
		if _, broken := v.broken[name]; broken {
			return "it reads the view " + name + ", which is broken"
		}
		if name == whole.ClockView() && !slices.Contains(v.layout.Mentioned(query), name) {
			return "it reads the view " + name + ", which has no time until the materialized views are filled"
		}
	}
	return ""
}
