package sinks

import (
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/file"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// Options stand above what a sink file says.
type Options struct {
	Log string // address of the log
	DB  string // address of the database; a relative SQLite path begins in the working directory

	// DefaultLog and DefaultDB apply if neither the file nor the fields above have an address.
	DefaultLog string
	DefaultDB  string

	// Postgres is the address of the captured database. It applies only to a file with source.postgres or
	// source.capture.
	Postgres string

	// Partitions is the set of partitions that the database has: see [applier.Options]. Default nil:
	// that of the file, or all.
	Partitions []waltz.Partition

	// Decode turns the data of a transaction into JSON, if it has another form in the log that the file
	// can't describe. If it returns an error, the transaction can't be applied (SINK_DATA). It may be
	// called concurrently. In the file's tests, data is always JSON. Default: none.
	Decode func(data []byte) ([]byte, error)

	// Meter adds up the time that the parts of the sink take, for benchmarks. Default: none.
	Meter *Meter

	// Logger gets warnings about readers, such as whose transaction a promotion waits for. Default: no logging.
	Logger *slog.Logger
}

// Meter has the time that the parts of a sink take, in nanoseconds.
type Meter = rules.Meter

// Mistake is one thing that is wrong in a sink file.
type Mistake = mistake.Mistake

// Mistakes is the error of a sink file that can't be used. It has all that is wrong, and
// warnings. Its text shows the lines of the file.
type Mistakes = mistake.Error

// Sink is a sink file that has no mistakes. Its methods may be called concurrently.
type Sink struct {
	path     string
	text     []byte
	file     file.File
	rules    *rules.Sink
	options  Options
	warnings []Mistake
	folds    *tables.Folds
	plans    *tables.Plans
	keeper   *upkeep.Keeper
	seen     *atomic.Pointer[tables.ViewStates] // by the running sink
	live     *live

	// These are nil unless the source is captured.
	source   *binding.File
	written  *rules.Sink      // without tables, and with the SELECTs as they are in the file
	binding  *binding.Binding // only after [Sink.bound]
	compiled *binding.Sink    // the same

	pinned     bool // the version is that of the database: see [Sink.Current]
	foreignSQL bool // the SQL views may be for another kind of database than the one in the options

	latestMarks []int64 // what start: latest has meant for the tables that are built again; nil: the end of the log

	// These are for tests.
	frozen  time.Time          // the clock of the materialized views stands at this time, unless it is zero
	reached func(stage string) // see [tables.Layout.Reached]
}

// Load reads a sink file and checks it. It connects to nothing. The error is [Mistakes] if the
// file is wrong.
func Load(path string, o Options) (*Sink, error) {
	text, err := yamlfile.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return Parse(path, text, o)
}

// Parse is like Load, for a text that was read already. Paths in it begin in the folder of path.
func Parse(path string, text []byte, o Options) (*Sink, error) {
	s := &Sink{path: path, text: text, options: o, folds: new(tables.Folds), plans: new(tables.Plans), keeper: new(upkeep.Keeper), seen: new(atomic.Pointer[tables.ViewStates])}
	s.live = new(live)
	l := mistake.In(path, text)
	if yamlfile.Decode(text, &s.file, yamlfile.Resolve, l) {
		s.compile(path, l)
	}
	if l.Err() == nil && s.rules == nil {
		l.Add(s.file.Source.At, yamlfile.CodeMissing, "source needs the key \"record\": the fields of the data, or \"kinds\": those of each kind, or \"changes\" for mirrors, or \"postgres\" to capture a database")
	}
	if s.rules != nil {
		s.rules.Decode = o.Decode
	}
	s.check(l)
	s.readSet(l)
	if s.checkAddresses(l); l.Err() == nil {
		s.checkTests(l)
		s.checkKeys(l)
	}
	s.chooseAddresses()
	if d, err := dialectOf(s.options.DB); err == nil && l.Err() == nil {
		s.rules.NaN = d == sqldialect.PostgreSQL
		s.checkLimits(l, d)
	}
	if l.Err() == nil && !s.Captured() {
		s.checkMaterialized(l)
	}
	if len(s.file.Tests) == 0 && l.Err() == nil && !s.Captured() {
		l.Warn(s.file.At, "SINK051", "the file has no tests: waltz sink test shows that the tables are right")
	}
	s.warnings = l.All()
	return s, l.Err()
}

// compile compiles the decoded file, if it says what its source is.
func (s *Sink) compile(path string, l *mistake.List) {
	f := &s.file
	if f.Source.Captured() {
		s.rules = rules.CompileCaptured(f, l)
		s.written = s.rules
		s.source = binding.Read(f, path, s.text, l)
		return
	}
	if f.Views == nil && l.Err() == nil {
		l.Add(f.At, yamlfile.CodeMissing, "the file needs the key \"views\": the tables; or source.postgres, for SQL views over a PostgreSQL database")
	}
	if f.Source.Described() {
		s.rules = rules.Compile(f, filepath.Dir(path), l)
	}
}

// check reports values of the file that would only be found when the sink starts.
func (s *Sink) check(l *mistake.List) {
	f := &s.file
	if _, err := parseBytes(f.Batch.Bytes.Value); err != nil && f.Batch.Bytes.Value != "" {
		l.Add(f.Batch.Bytes.At, yamlfile.CodeType, "bytes: %s", err)
	}
	if _, _, err := parseStart(f.Source.Start.Value); err != nil {
		l.Add(f.Source.Start.At, yamlfile.CodeType, "%s", err)
	}
	if f.Errors.Data.Value == "skip" && !f.Errors.Loss.Value {
		l.Add(f.Errors.Data.At, yamlfile.CodeMissing, "skip leaves transactions out for good: add i_know_this_loses_data: true, or use dead_letter")
	}
}

// checkAddresses reports addresses that can't be right, without their secrets.
func (s *Sink) checkAddresses(l *mistake.List) {
	db, log := s.file.Target.DB, s.file.Source.Log
	if db.Value != "" {
		d, err := dialectOf(db.Value)
		if err == nil && d == sqldialect.SQLite {
			_, err = sqlite.Path(db.Value)
		}
		if err != nil {
			l.Add(db.At, yamlfile.CodeType, "%s", err)
		}
	}
	if source := s.file.Source.Postgres; source.Value != "" {
		if d, err := dialectOf(source.Value); err != nil || d != sqldialect.PostgreSQL {
			l.Add(source.At, yamlfile.CodeType, "the address of the captured database must begin with postgres://")
		}
	}
	if log.Value != "" && !strings.Contains(log.Value, "://") {
		l.Add(log.At, yamlfile.CodeType, "the address of a log begins with waltz:// or file:///")
	}
}

// checkLimits reports what the database can't do.
func (s *Sink) checkLimits(l *mistake.List, d sqldialect.Dialect) {
	for i, v := range s.rules.Views {
		var at mistake.Place
		if s.compiled != nil {
			at = s.compiled.MirrorPlace(v.Table)
		} else {
			at = s.file.Views[i].Table.At
		}
		for _, limit := range (tables.Layout{Sink: s.rules, Dialect: d, Partitions: 1}).Limits(v) {
			if limit.Refused {
				l.Add(at, "SINK032", "%s", limit.Text)
			} else {
				l.Warn(at, "SINK033", "%s", limit.Text)
			}
		}
	}
}

// checkKeys warns about rows that two partitions would both make.
func (s *Sink) checkKeys(l *mistake.List) {
	check := func(key yamlfile.Pairs[yamlfile.Expr]) {
		var id *yamlfile.Expr
		for i, column := range key {
			switch column.Value.Value {
			case "tx.partition":
				return
			case "tx.id":
				id = &key[i].Value
			}
		}
		if id != nil {
			l.Warn(id.At, "SINK024", "transactions of different partitions can have the same ID: add a column with tx.partition to the key")
		}
	}
	for _, v := range s.file.Views {
		check(v.Key.Exprs)
		for _, r := range v.Rules {
			check(r.Key)
		}
	}
}

// checkTests reports tables and columns in tests that the file does not have.
func (s *Sink) checkTests(l *mistake.List) {
	names := s.names()
	for _, t := range s.file.Tests {
		for _, g := range t.Given {
			if _, err := s.headerOf(&g); err != nil {
				l.Add(g.At, yamlfile.CodeUnknown, "%s", err)
			}
		}
		for _, table := range t.Expect {
			if !slices.Contains(names, table.Key) {
				l.Add(table.At, yamlfile.CodeUnknown, "there is no table %q%s", table.Key, mistake.Suggestion(table.Key, names))
			}
			v, is := s.rules.View(table.Key)
			for _, row := range table.Value {
				for _, cell := range row.Cells {
					if is && !slices.Contains(v.Names(), cell.Key) {
						l.Add(cell.At, yamlfile.CodeUnknown, "table %s has no column %q%s", table.Key, cell.Key, mistake.Suggestion(cell.Key, v.Names()))
					}
				}
			}
		}
	}
}

// Name returns the name of the sink.
func (s *Sink) Name() string { return s.rules.Name }

// Version returns the version of the sink's tables, as the file says. See also [Sink.Current].
func (s *Sink) Version() int { return s.rules.Version }

// Log returns the address of the log. It may have a secret.
func (s *Sink) Log() string { return s.options.Log }

// DB returns the address of the database, for SQLite with an absolute path. It may have a secret.
func (s *Sink) DB() string { return s.options.DB }

// Warnings returns what is not wrong but should be looked at.
func (s *Sink) Warnings() []Mistake { return s.warnings }

// Folds returns how many changes the rules have made in this process, and how many rows were written for
// them. All changes of a batch to one row are written as one. A batch that is tried again counts again.
func (s *Sink) Folds() (changes, rows int64) { return s.folds.Changes.Load(), s.folds.Rows.Load() }

// Tables returns the names of the tables, in the order of the file.
func (s *Sink) Tables() []string {
	names := make([]string, len(s.rules.Views))
	for i, v := range s.rules.Views {
		names[i] = v.Table
	}
	return names
}

// ColumnTypes returns the types of the tables' columns as a file writes them, such as decimal(12,2), by table and column.
func (s *Sink) ColumnTypes() map[string]map[string]string {
	all := map[string]map[string]string{}
	for _, v := range s.rules.Views {
		all[v.Table] = map[string]string{}
		for _, c := range v.Columns {
			all[v.Table][c.Name] = c.Type.String()
		}
	}
	return all
}

// Derived returns the names of the SQL views, materialized or not, in the order of the file.
func (s *Sink) Derived() (names []string) {
	for _, v := range s.rules.Derived {
		names = append(names, v.Name)
	}
	return names
}

// names returns the names of the tables and of the SQL views.
func (s *Sink) names() []string { return append(s.Tables(), s.Derived()...) }

// ErrNoDatabase means that neither the file nor the options name a database.
var ErrNoDatabase = errors.New("no database: write target: sqlite://reports.db in the file, give --db, or set WALTZ_DB")

// dialectOf returns the kind of a database.
func dialectOf(db string) (sqldialect.Dialect, error) {
	if db == "" {
		return 0, ErrNoDatabase
	}
	d, err := sqldb.DialectOf(db)
	if err != nil {
		return 0, errors.New("the address of the database must begin with sqlite://, postgres:// or mysql://")
	}
	return sqldialect.Of(d), nil
}

// Migration returns the tables as a migration for goose, for a target with tables: external.
func (s *Sink) Migration(partitions int) (string, error) {
	if s.Captured() {
		return "", errNoMigration
	}
	l, err := s.planned(partitions)
	if err != nil {
		return "", err
	}
	return l.Migration()
}

// Plan returns the SQL statements that create the sink's tables in its database, and the views
// through which they are read. partitions is the number of partitions of the log.
func (s *Sink) Plan(partitions int) ([]string, error) {
	l, err := s.planned(partitions)
	if err != nil {
		return nil, err
	}
	return slices.Concat(l.Create(), l.CreateSteps(), l.Show()), nil
}

// askSource is the remedy for methods that describe the tables.
const askSource = "so its tables depend on the source's catalog: call Sink.Preview"

// planned returns the layout for the sink's database.
func (s *Sink) planned(partitions int) (tables.Layout, error) {
	if err := s.needsBinding(askSource); err != nil {
		return tables.Layout{}, err
	}
	d, err := dialectOf(s.options.DB)
	if err != nil {
		return tables.Layout{}, err
	}
	if s.Captured() { // a capture is in one partition
		partitions = 1
	}
	l := s.layout(d, partitions)
	return l, l.Refusal()
}
