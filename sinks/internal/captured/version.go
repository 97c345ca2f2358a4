package captured

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// Bound is the sink's file, resolved against a catalog and compiled for a version.
type Bound struct {
	Database capture.Database
	Mirrors  []Source
	Layout   tables.Layout // has a view for each mirror, in the same order
	// Check returns an error if the target can't have the mirrors and views. It changes nothing.
	Check func(context.Context, *registry.Registry) error

	Views   []string          // see [binding.File.Digests]
	Invalid []binding.Invalid // those among them that have a stand-in
	Renamed []string          // see [binding.Sink.Renamed]

	Named     []capture.ObjectName         // see [binding.Files.Objects]
	Functions map[capture.TableName]string // see [binding.Sink.Functions]

	Differences []string // where a SELECT may have another result than on the source
}

// Source says what a mirror has of a table.
type Source struct {
	Table   capture.Table
	Columns []int // their numbers, in the order of the mirror's columns
}

// definition says how a version is made. Only Damaged and Views change. It is stored as JSON.
type definition struct {
	Format  int      `json:"format"`
	Reason  string   `json:"reason"`
	Mirrors []mirror `json:"mirrors"`
	Parent  int      `json:"parent,omitempty"` // the version from which some mirrors take their rows
	// StepsFrom is the version whose prefix the steps have, if this one keeps mirrors. Otherwise it is 0.
	StepsFrom int `json:"steps_from,omitempty"`
	// Manifest is the ID of the manifest from which it was planned. That one vouches for all records before it.
	Manifest waltz.ID `json:"manifest"`
	// Goal is the position that the log had then.
	Goal capture.LSN `json:"goal"`
	// Objects has the enums to which the views cast, and the digests of the functions that they call.
	Objects []string `json:"objects,omitempty"`
	// Damaged names the mirrors in which an [auditor] has missed rows.
	Damaged []string `json:"damaged,omitempty"`
	// Views has the digests of the views that have worked. Only those can become invalid; others are refused.
	Views   []string          `json:"views,omitempty"`
	Invalid []binding.Invalid `json:"invalid,omitempty"`
}

// The formats of a stored definition.
const (
	format     = 1
	formatKept = 2 // it keeps or rekeys mirrors, or lacks unstorable values, which release 0.4.0 would not notice
)

// mirror is a table of a version.
type mirror struct {
	Name    string   `json:"name"`
	Table   int64    `json:"table"` // see [capture.Table.ID]
	Columns []column `json:"columns"`

	FilledBy  int64    `json:"filled_by"` // the number of a copy
	After     waltz.ID `json:"after"`     // it needs the commits above this ID
	Inherited bool     `json:"inherited,omitempty"`
	KeptFrom  int      `json:"kept_from,omitempty"` // the earlier version that has created its table, or 0
	// RekeyedFrom is the ID under which the parent has the table with another key, or 0.
	RekeyedFrom int64 `json:"rekeyed_from,omitempty"`
}

type column struct {
	Number int    `json:"number"`
	Name   string `json:"name"`
	Type   string `json:"type"` // in the target
}

// position is how far a version has come.
type position struct {
	Version  int
	ID       string // random, because a failover can make a number recur
	Rebuilds int64  // the number of requests for a rebuild that it answers
	Seeded   bool
	Standing bool // its kept mirrors wait for the publication
	Behind   bool // and lack changes
	Ended    bool

	Record  waltz.ID // the last commit or manifest that it has applied
	LSN     capture.LSN
	Time    time.Time // of the last commit, by the source's clock; zero if there was none
	Pending []int64   // the tables whose copies have not ended

	Hold holdState

	// These come from the registry.
	Installed, Shown bool
}

// live reports whether readers see each batch. In MySQL, a process can die between the swap and the catch-up's commit.
func (p *position) live() bool { return p.Shown && !p.Standing }

// version is all that the target has about a version.
type version struct {
	position
	definition
	catalog *capture.Manifest // the last one that it has applied, or that of its plan
	listed  []string          // the columns with unstorable values; only a parent has them
}

// mirrorsOf describes the mirrors of a binding, without where their rows come from.
func mirrorsOf(b *Bound) []mirror {
	all := make([]mirror, len(b.Mirrors))
	for i := range b.Mirrors {
		view := b.Layout.Sink.Views[i]
		all[i] = mirror{Name: view.Table, Table: b.Mirrors[i].Table.ID}
		for j, number := range b.Mirrors[i].Columns {
			c := &view.Columns[j]
			all[i].Columns = append(all[i].Columns, column{Number: number, Name: c.Name, Type: c.Type.String()})
		}
	}
	return all
}

// fits reports whether a binding has the mirrors and objects of the version.
func (d *definition) fits(b *Bound) bool {
	return slices.Equal(d.Objects, objectsOf(b)) && slices.EqualFunc(d.Mirrors, mirrorsOf(b), func(a, b mirror) bool {
		return a.Name == b.Name && a.Table == b.Table && slices.Equal(a.Columns, b.Columns)
	})
}

// start returns the ID above which the version reads the log.
func (d *definition) start() waltz.ID {
	if len(d.Mirrors) == 0 { // all views are invalid
		return d.Manifest - 1
	}
	start := d.Mirrors[0].After
	for i := range d.Mirrors {
		start = min(start, d.Mirrors[i].After)
	}
	return start
}

// exactAt reports whether the mirrors have a state that the source has committed, and none that is earlier
// than that of another version.
func (d *definition) exactAt(p *position) bool {
	ahead := func(m mirror) bool { return m.After > p.Record }
	return p.Seeded && len(p.Pending) == 0 && p.Record >= d.Manifest && p.LSN >= d.Goal && !slices.ContainsFunc(d.Mirrors, ahead)
}

// continues reports whether the log has every change of the mirror up to a manifest.
func (m *mirror) continues(manifest *capture.Manifest) bool {
	numbers := xslices.Map(m.Columns, func(c column) int { return c.Number })
	return manifest.Continues(m.Table, m.FilledBy, numbers)
}

// sameMeaning reports whether the views of two bindings compute the same from the same mirrors.
func sameMeaning(a, b *Bound) bool {
	return a.Database.TimeZone == b.Database.TimeZone && a.Database.Collation == b.Database.Collation &&
		maps.Equal(a.Database.Settings, b.Database.Settings) && reflect.DeepEqual(a.Layout.Sink.Derived, b.Layout.Sink.Derived) &&
		reflect.DeepEqual(a.Layout.ViewPlan(), b.Layout.ViewPlan()) // longer strings need other indexes
}

// tableOf returns the table with an ID, or nil.
func tableOf(m *capture.Manifest, id int64) *capture.Table {
	return xslices.FindPointer(m.Tables, func(t capture.Table) bool { return t.ID == id })
}

// sameCatalog reports whether two manifests differ at most in their position and their copies.
func sameCatalog(a, b *capture.Manifest) bool {
	same := reflect.DeepEqual(a.Database, b.Database) && reflect.DeepEqual(a.Names, b.Names) && reflect.DeepEqual(a.Objects, b.Objects)
	return same && slices.EqualFunc(a.Tables, b.Tables, func(a, b capture.Table) bool {
		a.Copy = b.Copy
		return reflect.DeepEqual(a, b)
	})
}
