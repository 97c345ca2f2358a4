// Package file declares the sink file. The tags of these structs are its only declaration:
// the parser, the JSON Schema and the reference page come from them (see package yamlfile).
package file

import (
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

type (
	text   = yamlfile.Text
	expr   = yamlfile.Expr
	flag   = yamlfile.Flag
	number = yamlfile.Number
)

// File is a sink file.
type File struct {
	At mistake.Place

	Edition number    `key:"edition" default:"2" doc:"version of the file's format, which can only be 2"`
	Sink    text      `key:"sink" need:"yes" doc:"name of the sink; it appears in the database, in metrics and in log output"`
	Version number    `key:"version" default:"1" doc:"generation of the tables; raise it to build new ones beside the old, and promote them; rebuild --replace needs none"`
	Source  Source    `key:"source" need:"yes" doc:"the log, and what is in it"`
	Target  Target    `key:"target" default:"the database of --db or WALTZ_DB" doc:"the database"`
	Batch   Batch     `key:"batch" doc:"limits of one SQL transaction"`
	Errors  Errors    `key:"errors" doc:"what happens to an event that can't be applied because of its data"`
	HA      text      `key:"ha" values:"race,lease" default:"race" doc:"how several instances share the work: all of them try, or one holds a lease"`
	Views   []View    `key:"views" doc:"the tables; all of them change together. Needed, unless the source is captured"`
	Derived []Derived `key:"derived" doc:"SQL views over the tables, or over those of a captured database"`
	Clock   text      `key:"clock" default:"1m" doc:"how often the present time advances for materialized views that filter by it, from 1s to 24h"`
	Verify  []Verify  `key:"verify" doc:"what must always be true; waltz sink verify checks it"`
	Tests   []Test    `key:"tests" doc:"events, and the rows that they must give"`
}

// Source says where transactions come from.
type Source struct {
	_  struct{} `short:"log"`
	At mistake.Place

	Log        text                   `key:"log" default:"WALTZ_LOG" doc:"address of the log, such as waltz://127.0.0.1:7171; --log overrides it"`
	Postgres   text                   `key:"postgres" doc:"address of a PostgreSQL database whose tables the SQL views read; the sink captures its changes into the log; --postgres overrides it"`
	Capture    text                   `key:"capture" default:"the sink captures for itself" doc:"name of a capture that waltz log capture writes into a shared log; the sink only reads it"`
	Headers    []text                 `key:"headers" default:"those of kinds or of the schema file, or all" doc:"the events that are read, by their headers or the names of their kinds; protobuf needs it, unless each rule has a kind; an empty list means all"`
	Record     Record                 `key:"record" doc:"schema of the data, if it is JSON: its fields, or a file with them"`
	Kinds      yamlfile.Pairs[Record] `key:"kinds" doc:"instead of record: the name or the header of each kind of event, with its own fields"`
	Ignore     []text                 `key:"ignore" doc:"kinds without a rule whose locks protect none of the rows, or prefixes of their declared names, such as support.*; any other such kind with locks makes a gateway refuse reads for a decision"`
	Rare       []text                 `key:"rare" doc:"kinds and optional fields that no event may have had yet; any other name that the log contradicts is refused as misspelled"`
	Protobuf   *Protobuf              `key:"protobuf" doc:"message of the data, if it is encoded with Protocol Buffers"`
	Changes    *Changes               `key:"changes" doc:"says that the data is a change of a row, which mirrors copy, and in which format"`
	Partitions []text                 `key:"partitions" default:"all" doc:"the set of partitions that this database has, such as 0-3,8; another set needs a new version; --partition-set overrides it"`
	Start      text                   `key:"start" default:"earliest" doc:"where a new version or a rebuild begins: earliest, latest, an event ID, or a time such as 2026-03-01T10:00:00Z"`
}

// Captured reports whether the tables are those of a PostgreSQL database.
func (s *Source) Captured() bool { return s.Postgres.At.Line > 0 || s.Capture.At.Line > 0 }

// Protobuf names the message that the data is.
type Protobuf struct {
	Descriptors text `key:"descriptors" need:"yes" doc:"file that buf build -o FILE or protoc --include_imports -o FILE has written"`
	Message     text `key:"message" need:"yes" doc:"full name of the message, such as shop.v1.Order"`
	Accept      flag `key:"accept" doc:"accept the tables of a release of Waltz that did not check events against the descriptors, without a verification"`
}

// Target says where the tables are.
type Target struct {
	_ struct{} `short:"db"`

	DB     text `key:"db" default:"WALTZ_DB" doc:"address of the database: sqlite://file (relative to this file), sqlite:///folder/file, postgres://... or mysql://...; --db overrides it"`
	Tables text `key:"tables" values:"managed,external" default:"managed" doc:"who creates the tables: the sink, or you, with the migrations that waltz sink plan --format goose prints"`
}

// Batch limits one SQL transaction.
type Batch struct {
	Transactions number `key:"transactions" default:"5000" doc:"largest number of events; if neither limit is set, a long rebuild raises both up to fivefold"`
	Bytes        text   `key:"bytes" default:"8MiB" doc:"largest size of their data"`
}

// Errors says what happens to a transaction that can't be applied.
type Errors struct {
	_ struct{} `short:"data"`

	Data    text   `key:"data" values:"stop,dead_letter,quarantine_key,skip" default:"stop" doc:"stop before it, keep it as a dead letter, keep it together with later events of the same keys, or skip it"`
	Loss    flag   `key:"i_know_this_loses_data" doc:"needed for skip"`
	DeadMax number `key:"dead_max" default:"100" doc:"largest number of dead letters in an hour; one more stops the sink"`
	Views   text   `key:"views" values:"fail,mark_broken" default:"mark_broken" doc:"if the SELECT of a materialized view fails: the event can't be applied, or only that view is marked as broken"`
}

// View is a table. Its own rule can stand beside the name of the table.
type View struct {
	At mistake.Place

	Table      text                   `key:"table" need:"yes" doc:"name of the table"`
	Mirror     *Mirror                `key:"mirror" doc:"instead of rules: the table of source.changes whose rows it copies, or true for that of the same name"`
	Partitions text                   `key:"partitions" values:"exclusive,split,shared" default:"split if all columns are sums, counts, min or max, else exclusive" doc:"which partitions write a row: only one; each a row of its own, which are merged when they are read; or all the same row"`
	Key        Key                    `key:"key" need:"yes" doc:"primary key: a list of columns, or columns with their expressions"`
	Columns    yamlfile.Pairs[Column] `key:"columns" default:"from the rules" doc:"types of columns, where they can't be found out or must be others"`
	Indexes    []Index                `key:"indexes" doc:"further indexes"`
	Accept     []text                 `key:"accept" doc:"codes of lint, such as SINK025, whose results are meant in this table"`
	Rules      []Rule                 `key:"rules" doc:"how events change the rows; the first one that matches applies"`
	Rule
}

// Key is the primary key of a view, or of the row that a rule changes.
type Key struct {
	Names []yamlfile.Text
	Exprs yamlfile.Pairs[expr]
}

// Column is a column's type and what belongs to it.
type Column struct {
	_  struct{} `short:"type"`
	At mistake.Place

	Type    text         `key:"type" doc:"type of the column"`
	Null    flag         `key:"null" doc:"whether the column may be null"`
	Default yamlfile.Raw `key:"default" doc:"value of a new row if no rule gives one"`
	Comment text         `key:"comment" doc:"what the column means; it is stored in the database where it can be"`
	From    text         `key:"from" default:"its name, ignoring case and _" doc:"in a mirror, the field that the column is read from"`
	Unit    text         `key:"unit" values:"days,s,ms,us,ns" doc:"in a mirror, the unit of a date or time that is a number since 1970"`

	Encoding text                         `key:"encoding" values:"base64" doc:"in a mirror, says that a decimal comes in Debezium's binary form without a schema; it has the scale of the column"`
	Replace  yamlfile.Pairs[yamlfile.Raw] `key:"replace" doc:"in a mirror, what infinity, minus_infinity, nan, zero_date, unavailable (a placeholder in a new row) or missing (a field that the source has dropped) becomes"`
}

// Index is an index of a table.
type Index struct {
	_ struct{} `short:"columns"`

	Columns []text `key:"columns" need:"yes" doc:"columns of the index"`
}

// Names returns the names of the index's columns.
func (i Index) Names() []string {
	return xslices.Map(i.Columns, func(name text) string { return name.Value })
}

// Rule says how a transaction changes rows.
type Rule struct {
	At mistake.Place

	Name       text                 `key:"name" doc:"name of the rule, for messages"`
	Kind       []text               `key:"kind" default:"all" doc:"the kinds of events that the rule is for, by name or header"`
	When       expr                 `key:"when" doc:"condition; without it, the rule matches every event"`
	Each       yamlfile.Pairs[expr] `key:"each" doc:"a name and a list: the rule changes one row for each element"`
	Key        yamlfile.Pairs[expr] `key:"key" doc:"which row is changed, if the table's key has no expressions"`
	Set        yamlfile.Pairs[expr] `key:"set" doc:"columns that get a new value"`
	SetOnce    yamlfile.Pairs[expr] `key:"set_once" doc:"columns that get a value only when the row is new"`
	Add        yamlfile.Pairs[expr] `key:"add" doc:"columns to which a number is added"`
	Count      []text               `key:"count" doc:"columns that count: 1 is added"`
	Min        yamlfile.Pairs[expr] `key:"min" doc:"columns that keep the smallest value"`
	Max        yamlfile.Pairs[expr] `key:"max" doc:"columns that keep the largest value"`
	Delete     flag                 `key:"delete" doc:"the row is deleted"`
	InsertOnly flag                 `key:"insert_only" doc:"the row must be new"`
	UpdateOnly flag                 `key:"update_only" doc:"the row must exist"`
	Missing    text                 `key:"missing" values:"error,ignore" default:"error" doc:"what happens if a row to delete or to update does not exist"`
	Expect     yamlfile.Pairs[expr] `key:"expect" doc:"values that columns of the row must have before the change"`
	Continue   flag                 `key:"continue" doc:"later rules may match the same event, too"`
}

// Derived is an SQL view.
type Derived struct {
	At mistake.Place

	View         text    `key:"view" need:"yes" doc:"name of the SQL view"`
	SQL          text    `key:"sql" need:"yes" doc:"its SELECT"`
	Materialized flag    `key:"materialized" doc:"its rows are stored, and change together with the tables"`
	Indexes      []Index `key:"indexes" doc:"indexes for the readers of a materialized view"`
	Accept       []text  `key:"accept" doc:"codes of lint, such as SINK090, whose results are meant in this SELECT"`
}

// Verify is something that must always be true.
type Verify struct {
	Name text `key:"name" need:"yes" doc:"name of the check"`
	SQL  text `key:"sql" need:"yes" doc:"a SELECT that finds no rows if all is well"`
}

// Test has transactions and the rows that they must give.
type Test struct {
	Name        text                       `key:"name" need:"yes" doc:"what the test shows"`
	Given       []Given                    `key:"given" need:"yes" doc:"events, in the order in which they are applied"`
	Expect      yamlfile.Pairs[[]Expected] `key:"expect" doc:"for each table, its rows or none; omitted columns may have any value"`
	ExpectError *ExpectError               `key:"expect_error" doc:"the event that can't be applied, and why"`
}

// Given is a transaction of a test.
type Given struct {
	At mistake.Place

	Partition number       `key:"partition" default:"0" doc:"its partition"`
	Tx        number       `key:"tx" default:"the next one" doc:"its ID"`
	Header    text         `key:"header" default:"the first one of the source" doc:"its header"`
	Kind      text         `key:"kind" doc:"the name of its kind, instead of header"`
	Time      text         `key:"time" default:"one second after the last one" doc:"when it was committed, such as 2026-03-01T10:00:00Z"`
	Key       text         `key:"key" doc:"its idempotency key"`
	Data      yamlfile.Raw `key:"data" need:"yes" doc:"its data"`
}

// ExpectError describes a transaction that can't be applied.
type ExpectError struct {
	Tx   number `key:"tx" need:"yes" doc:"its ID"`
	Rule text   `key:"rule" doc:"the rule that fails"`
	Code text   `key:"code" doc:"code of the error"`
}
