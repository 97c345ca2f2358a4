package sinks

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/peer"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/file"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// linter fills a spec from its file, and collects the file's mistakes.
type linter struct {
	*spec
	list     *mistake.List
	compiled *binding.Sink // nil unless the tables mirror a captured database
}

// compile compiles the decoded file, if it says what its source is. selects is nil unless that is captured.
func (l linter) compile() (selects *binding.File) {
	f := &l.file
	if f.Source.Captured() {
		l.rules = rules.CompileCaptured(f, l.list)
		return binding.Read(f, l.path, l.text, l.list)
	}
	if f.Views == nil && l.list.Err() == nil {
		l.list.Add(f.At, yamlfile.CodeMissing, "the file needs the key \"views\": the tables; or source.postgres, for SQL views over a PostgreSQL database")
	}
	if f.Source.Described() {
		l.rules = rules.Compile(f, filepath.Dir(l.path), l.list)
	}
	return nil
}

// checkValues reports values of the file that would only be found when the sink starts.
func (l linter) checkValues() {
	f := &l.file
	if number := f.Edition; number.Given && number.Value != peer.Edition {
		l.list.Add(number.At, yamlfile.CodeType, "%s", peer.EditionAdvice)
	}
	if _, err := parseBytes(f.Batch.Bytes.Value); err != nil && f.Batch.Bytes.Value != "" {
		l.list.Add(f.Batch.Bytes.At, yamlfile.CodeType, "bytes: %s", err)
	}
	if err := l.start.parse(f.Source.Start.Value); err != nil {
		l.list.Add(f.Source.Start.At, yamlfile.CodeType, "%s", err)
	}
	if f.Errors.Data.Value == "skip" && !f.Errors.Loss.Value {
		l.list.Add(f.Errors.Data.At, yamlfile.CodeMissing, "skip leaves transactions out for good: add i_know_this_loses_data: true, or use dead_letter")
	}
}

// checkAddresses reports addresses that can't be right, without their secrets.
func (l linter) checkAddresses() {
	db, log := l.file.Target.DB, l.file.Source.Log
	if db.Value != "" {
		d, err := dialectOf(db.Value)
		if err == nil && d == sqldialect.SQLite {
			_, err = sqlite.Path(db.Value)
		}
		if err != nil {
			l.list.Add(db.At, yamlfile.CodeType, "%s", err)
		}
	}
	if source := l.file.Source.Postgres; source.Value != "" {
		if d, err := dialectOf(source.Value); err != nil || d != sqldialect.PostgreSQL {
			l.list.Add(source.At, yamlfile.CodeType, "the address of the captured database must begin with postgres://")
		}
	}
	if log.Value != "" && !strings.Contains(log.Value, "://") {
		l.list.Add(log.At, yamlfile.CodeType, "the address of a log begins with postgres://, waltz://, zk:// or file:///")
	}
}

// excuse ignores an address whose variable or file is missing, if an option overrides the address.
func (l linter) excuse(address *yamlfile.Text, option string) {
	if option != "" && l.list.RemoveAt(address.At, yamlfile.CodeReference) {
		address.Value = ""
	}
}

// checkLimits reports what the database can't do.
func (l linter) checkLimits(d sqldialect.Dialect) {
	for i, v := range l.rules.Views {
		var at mistake.Place
		if l.compiled != nil {
			at = l.compiled.MirrorPlace(v.Table)
		} else {
			at = l.file.Views[i].Table.At
		}
		for _, limit := range (tables.Layout{Sink: l.rules, Dialect: d, Partitions: 1}).Limits(v) {
			if limit.Refused {
				l.list.Add(at, "SINK032", "%s", limit.Text)
			} else {
				l.list.Warn(at, "SINK033", "%s", limit.Text)
			}
		}
	}
}

// codeSharedID is the code of a key that is wrong only if the sink has several partitions.
const codeSharedID = "SINK024"

// checkKeys warns about rows that two partitions would both make.
func (l linter) checkKeys() {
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
			l.list.WarnOfResult(id.At, codeSharedID, "transactions of different partitions can have the same ID: add a column with tx.partition to the key")
		}
	}
	for _, v := range l.file.Views {
		check(v.Key.Exprs)
		for _, r := range v.Rules {
			check(r.Key)
		}
	}
}

// checkTests reports tables and columns in tests that the file does not have.
func (l linter) checkTests() {
	names := l.rules.Names()
	for _, t := range l.file.Tests {
		for _, g := range t.Given {
			if _, err := l.headerOf(&g); err != nil {
				l.list.Add(g.At, yamlfile.CodeUnknown, "%s", err)
			}
		}
		for _, table := range t.Expect {
			if !slices.Contains(names, table.Key) {
				l.list.Add(table.At, yamlfile.CodeUnknown, "there is no table %q%s", table.Key, mistake.Suggestion(table.Key, names))
			}
			v, is := l.rules.View(table.Key)
			for _, row := range table.Value {
				for _, cell := range row.Cells {
					if is && !slices.Contains(v.Names(), cell.Key) {
						l.list.Add(cell.At, yamlfile.CodeUnknown, "table %s has no column %q%s", table.Key, cell.Key, mistake.Suggestion(cell.Key, v.Names()))
					}
				}
			}
		}
	}
}

// readSet takes the set of partitions from the file, unless the options have one.
func (l linter) readSet() {
	given := l.file.Source.Partitions
	if given == nil {
		return
	}
	at := l.file.Source.At
	parts := make([]string, len(given))
	for i, part := range given {
		parts[i] = part.Value
		at = given[0].At
	}
	set, err := partset.Parse(strings.Join(parts, ","))
	if err != nil {
		l.list.Add(at, yamlfile.CodeType, "%s", err)
	}
	if l.options.Partitions == nil {
		l.options.Partitions = set
	}
}

// checkMaterialized reports what can't be kept, and what is slow. If the file names no database, it is enough
// that one kind can keep the views.
func (l linter) checkMaterialized() {
	dialects := []sqldialect.Dialect{sqldialect.MySQL, sqldialect.SQLite, sqldialect.PostgreSQL}
	if d, err := l.db.dialect(); err == nil {
		dialects = []sqldialect.Dialect{d}
	}
	i := slices.IndexFunc(dialects, func(d sqldialect.Dialect) bool { return l.layout(d, 1).Refusal() == nil })
	layout := l.layout(dialects[(i+len(dialects))%len(dialects)], 1)
	plan, problems := layout.Plan()
	if plan.Clock() != "" && slices.Contains(l.rules.Names(), layout.ClockView()) {
		l.list.Add(l.file.At, "SINK030", "the name %s is needed for the view that shows the clock: choose another one for yours", layout.ClockView())
	}
	for _, p := range problems {
		switch at := l.placeInView(p.View, p.At); {
		case p.Differs && len(dialects) == 1 && l.compiled == nil:
			l.list.WarnOfResult(at, "SINK063", "%s", p.Text)
		case p.Differs:
			l.list.Warn(at, "SINK063", "%s", p.Text)
		case p.Warning:
			l.list.Warn(at, "SINK061", "%s", p.Text)
		default:
			l.list.Add(at, "SINK060", "%s", p.Text)
		}
	}
}

// placeInView returns the place of an offset in the SQL of a derived view. -1 stands for its indexes.
func (l linter) placeInView(view string, offset int) mistake.Place {
	i := slices.IndexFunc(l.file.Derived, func(d file.Derived) bool { return d.View.Value == view })
	switch {
	case i < 0:
		return mistake.Place{}
	case offset < 0:
		return l.file.Derived[i].Indexes[0].Columns[0].At
	case l.compiled != nil:
		offset = l.compiled.Original(view, offset)
	}
	return file.PlaceInSQL(l.text, l.file.Derived[i].SQL, offset)
}
