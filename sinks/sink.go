package sinks

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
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

	// Logger gets warnings about readers, such as whose transaction a promotion waits for. Default slog.Default().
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
	spec   *spec
	source source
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
	s := &spec{path: path, text: text, options: o, plans: new(tables.Plans), keeper: new(upkeep.Keeper), live: new(live)}
	list := mistake.In(path, text)
	l := linter{spec: s, list: list}
	var selects *binding.File
	if yamlfile.Decode(text, &s.file, yamlfile.Resolve, list) {
		l.excuse(&s.file.Source.Log, o.Log)
		l.excuse(&s.file.Source.Postgres, o.Postgres)
		l.excuse(&s.file.Target.DB, o.DB)
		selects = l.compile()
	}
	if list.Err() == nil && s.rules == nil {
		list.Add(s.file.Source.At, yamlfile.CodeMissing, "source needs the key \"record\": the fields of the data, or \"kinds\": those of each kind, or \"changes\" for mirrors, or \"postgres\" to capture a database")
	}
	if s.rules != nil {
		s.rules.Decode = o.Decode
	}
	s.start.sink = s.file.Sink.Value
	l.checkValues()
	l.readSet()
	l.checkAddresses()
	if list.Err() == nil {
		l.checkTests()
		l.checkKeys()
	}
	s.chooseAddresses()
	if d, err := s.db.dialect(); err == nil && list.Err() == nil {
		s.rules.NaN = d == sqldialect.PostgreSQL
		l.checkLimits(d)
	}
	sink := newLogSink(s)
	if selects != nil {
		s.pinned = true // a captured sink numbers its versions itself
		sink.source = newCaptureSource(s, selects)
	} else if list.Err() == nil {
		l.checkMaterialized()
		if len(s.file.Tests) == 0 && list.Err() == nil {
			list.Warn(s.file.At, "SINK051", "the file has no tests: waltz sink test shows that the tables are right")
		}
	}
	s.warnings = s.unaccepted(slices.Clone(list.All()))
	return sink, list.Err()
}

// Name returns the name of the sink.
func (s *Sink) Name() string { return s.spec.rules.Name }

// Version returns the version of the sink's tables, as the file says. See also [Sink.Current].
func (s *Sink) Version() int { return s.spec.rules.Version }

// Log returns the address of the log. It may have a secret.
func (s *Sink) Log() string { return s.spec.options.Log }

// DB returns the address of the database, for SQLite with an absolute path. It may have a secret.
func (s *Sink) DB() string { return s.spec.db.address }

// Written returns the addresses of the log and of the database that the file has, whatever the options say.
// Each may be "", or have a secret.
func (s *Sink) Written() (log, db string) {
	return s.spec.file.Source.Log.Value, s.spec.file.Target.DB.Value
}

// FromVariables reports which addresses the file takes from the environment, so that they may differ in another process.
func (s *Sink) FromVariables() (log, db, postgres bool) {
	refers := func(t yamlfile.Text) bool { return strings.Contains(t.Source, "${env:") }
	return refers(s.spec.file.Source.Log), refers(s.spec.file.Target.DB), refers(s.spec.file.Source.Postgres)
}

// Includes returns the paths of the files with schemas that the file names. It also works on the sink
// that [Parse] returns together with [Mistakes].
func (s *Sink) Includes() (paths []string) {
	source := &s.spec.file.Source
	named := []string{source.Record.Path.Value}
	for _, k := range source.Kinds {
		named = append(named, k.Value.Path.Value)
	}
	if source.Protobuf != nil {
		named = append(named, source.Protobuf.Descriptors.Value)
	}
	for _, path := range named {
		switch {
		case filepath.IsAbs(path):
			paths = append(paths, filepath.Clean(path))
		case path != "":
			paths = append(paths, filepath.Join(filepath.Dir(s.spec.path), path))
		}
	}
	return paths
}

// Warnings returns what should be looked at, although the file can be loaded. See also [Sink.Lint].
func (s *Sink) Warnings() []Mistake { return s.spec.warnings }

// Folds returns how many changes the rules have made in this process, and how many rows were written for
// them. All changes of a batch to one row are written as one. A batch that is tried again counts again.
func (s *Sink) Folds() (changes, rows int64) {
	return s.spec.live.folds.Changes.Load(), s.spec.live.folds.Rows.Load()
}

// Tables returns the names of the tables, in the order of the file.
func (s *Sink) Tables() []string { return s.spec.rules.TableNames() }

// ColumnTypes returns the types of the tables' columns as a file writes them, such as decimal(12,2), by table and column.
func (s *Sink) ColumnTypes() map[string]map[string]string {
	all := map[string]map[string]string{}
	for _, v := range s.spec.rules.Views {
		all[v.Table] = map[string]string{}
		for _, c := range v.Columns {
			all[v.Table][c.Name] = c.Type.String()
		}
	}
	return all
}

// Derived returns the names of the SQL views, materialized or not, in the order of the file.
func (s *Sink) Derived() (names []string) { return s.spec.rules.DerivedNames() }

// Check returns an error if Run would refuse the database: a name that somebody else uses, changed
// rules without a new version, a new table or view whose result can be wrong, or tables of your own
// that are not as the sink needs them. partitions is the number of partitions of the log. Nothing is changed.
//
// For a captured sink, call it on the result of [Sink.Preview]. Then the error is [Mistakes] if a SELECT
// would have another result in the database than on the source.
func (s *Sink) Check(ctx context.Context, partitions int) error {
	return s.source.check(ctx, partitions)
}

// Rights returns warnings about the rights of the database's user on tables of your own: those that the
// sink may need and lacks, and the right to drop them. Call it after [Sink.Check]. Nothing is changed.
// For the result of [Sink.Preview], it warns of grants that get around the source's row security.
func (s *Sink) Rights(ctx context.Context) (warnings []string, err error) {
	if src, is := s.source.(*captureSource); is && len(s.spec.rules.Private) > 0 {
		return src.exposures(ctx)
	}
	if !s.spec.external() { // the sink creates its tables, so it has all rights
		return nil, nil
	}
	err = s.spec.db.withRegistry(func(r *registry.Registry) error {
		warnings, err = viewhost.New(r, s.spec.layout(r.Dialect, 1)).Installer().Rights(ctx)
		return err
	})
	return warnings, err
}

// Migration returns the tables as a migration for goose, for a target with tables: external.
func (s *Sink) Migration(partitions int) (string, error) {
	if err := s.source.requireLog(noMigration); err != nil {
		return "", err
	}
	l, err := s.source.planned(partitions)
	if err != nil {
		return "", err
	}
	return registry.Migration(l), nil
}

// Plan returns the SQL statements that create the sink's tables in its database, and the views
// through which they are read. partitions is the number of partitions of the log.
func (s *Sink) Plan(partitions int) ([]string, error) {
	l, err := s.source.planned(partitions)
	if err != nil {
		return nil, err
	}
	return slices.Concat(l.Create(), l.CreateSteps(), l.Show()), nil
}
