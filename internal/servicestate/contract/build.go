package contract

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/sql/columnlist"
)

// Build is what one program of a service declares. Tables are identified by the names of their locks, and a
// column by that name, a dot and its own name.
type Build struct {
	Service string      `json:"service"`
	ID      string      `json:"id"` // a hash of the executable and its declarations
	Terms   fence.Terms `json:"terms"`
	// Partitions are those of all its databases, and no part of its ID. nil stands for the whole log.
	Partitions partset.Set `json:"partitions,omitempty"`

	Kinds         []*Kind      `json:"kinds"`
	Tables        []*Table     `json:"tables,omitempty"` // without those that Follow changes
	Ignored       []txn.Header `json:"ignored,omitempty"`
	BlocksUnknown bool         `json:"blocks_unknown,omitempty"`
	// Keys is nil without erasable fields. Releases before 0.7.0 don't publish it, and drop it from other builds.
	Keys *Keys `json:"keys,omitempty"`
	// Reactions are no part of the ID. Releases before 0.7.0 drop them, too.
	Reactions []Reaction `json:"reactions,omitempty"`
	// Detailed means that ListsCommits and the details of its kinds are known. Releases before 0.7.0 drop all of these.
	Detailed bool `json:"detailed,omitempty"`
	// ListsCommits means that it does commit the kinds that are not ReadOnly. Otherwise it only may.
	ListsCommits bool `json:"lists_commits,omitempty"`

	// Samples has what the functions do to some chains of committed transactions, by the positions of each chain.
	Samples map[string]*Sample `json:"samples,omitempty"`

	Served bool `json:"served,omitempty"`
	// Instances has the instances that have not signed off. They renew their times only during a deploy.
	Instances map[string]time.Time `json:"instances,omitempty"`
}

// Kind is a kind of transaction.
type Kind struct {
	Name      string     `json:"name"`
	Header    txn.Header `json:"header"`
	Fields    []Field    `json:"fields,omitempty"`
	Changes   []string   `json:"changes,omitempty"`  // tables
	Followed  []string   `json:"followed,omitempty"` // the names of the tables that Follow changes
	Ignoring  []string   `json:"ignoring,omitempty"`
	OwnFields []string   `json:"own_fields,omitempty"`
	Before    int        `json:"before,omitempty"` // the highest fence for which it has an earlier function

	ReadOnly bool `json:"read_only,omitempty"` // the build can't append it
	Unlocked bool `json:"unlocked,omitempty"`
	OwnSQL   bool `json:"own_sql,omitempty"`
	Opaque   bool `json:"opaque,omitempty"` // its data is not JSON, so it has no Fields

	// These details are known only if the build is Detailed.
	Omitted        []string `json:"omitted,omitempty"`          // fields that the JSON lacks while they are zero
	Nullable       []string `json:"nullable,omitempty"`         // fields that can be nil
	Optional       []string `json:"optional,omitempty"`         // fields that its writers may stop filling
	OwnColumnsOnly bool     `json:"own_columns_only,omitempty"` // in each table with OwnColumns
}

// OnlyFollowed reports whether the kind has a Follow and no Apply. No transaction of it can stop the build.
func (k *Kind) OnlyFollowed() bool {
	return k.ReadOnly && k.Unlocked && !k.OwnSQL && len(k.Changes) == 0
}

// Field is a field of a kind, as the deploy metadata describes it.
type Field struct {
	Path   string `json:"path"`
	Type   string `json:"type"`
	GoType string `json:"go_type"`
}

// Table is a table or an entity that decisions can read.
type Table struct {
	Name       string   `json:"name"`
	Lock       string   `json:"lock"`
	Key        string   `json:"key,omitempty"`     // says how a row's lock and partition are found
	Columns    string   `json:"columns,omitempty"` // in the format of package columnlist; an entity has none
	OwnColumns []string `json:"own_columns,omitempty"`
	Indexes    []Index  `json:"indexes,omitempty"`
}

// Index is an index whose locks all writers of its table must take.
type Index struct {
	Name    string `json:"name"`
	Feature string `json:"feature"` // in fence.Terms
	Unique  bool   `json:"unique,omitempty"`
}

// Sample is what a build does for the last transaction of a chain.
type Sample struct {
	Kind    txn.Header        `json:"kind"`
	Columns map[string]Digest `json:"columns,omitempty"`
	Locks   []string          `json:"locks,omitempty"`   // the tables and features whose locks it needs
	Outside []string          `json:"outside,omitempty"` // the features of the indexes that lack one of its rows
	// Replaced has the columns for which an earlier function has given another result than the present function.
	Replaced []string `json:"replaced,omitempty"`
}

// Digest has hashes of a column in the rows of a transaction.
type Digest struct {
	Before string `json:"b,omitempty"` // empty if the transaction names no row of the table
	After  string `json:"a,omitempty"` // empty if it does not change the column
}

// Contradicts reports whether two functions have made different results of the same values.
func (d Digest) Contradicts(other Digest) bool {
	sameInput := d.Before == other.Before || d.Before == "" || other.Before == ""
	return sameInput && d.After != other.After
}

// Kind returns a kind, or nil.
func (b *Build) Kind(h txn.Header) *Kind {
	return xslices.Find(b.Kinds, func(k *Kind) bool { return k.Header == h })
}

func (b *Build) kindNamed(name string) *Kind {
	return xslices.Find(b.Kinds, func(k *Kind) bool { return k.Name == name })
}

// Table returns the table or entity with a lock's name, or nil.
func (b *Build) Table(lock string) *Table {
	return xslices.Find(b.Tables, func(t *Table) bool { return t.Lock == lock })
}

// keeps reports whether the build has a table, and not only an entity.
func (b *Build) keeps(lock string) bool { return b.Table(lock) != nil && b.Table(lock).Columns != "" }

func (b *Build) applies(h txn.Header, lock string) bool {
	return b.Kind(h) != nil && slices.Contains(b.Kind(h).Changes, lock)
}

func (b *Build) knows(h txn.Header) bool { return b.Kind(h) != nil || slices.Contains(b.Ignored, h) }

// SkipsPartOf reports whether the build skips on purpose what an earlier build may have applied.
func (b *Build) SkipsPartOf(old *Build) bool {
	return slices.ContainsFunc(old.Kinds, func(was *Kind) bool {
		k := b.Kind(was.Header)
		if k == nil {
			return b.knows(was.Header)
		}
		return len(k.Ignoring) > 0 && (!slices.Equal(k.Fields, was.Fields) || !slices.Equal(k.Changes, was.Changes))
	})
}

// Shared returns the names of the columns of a table that must be equal in two builds.
func (b *Build) Shared(other *Build, lock string) (names []string) {
	if !b.keeps(lock) || !other.keeps(lock) {
		return nil
	}

	own := slices.Concat(b.Table(lock).OwnColumns, other.Table(lock).OwnColumns)
	if b.Service == other.Service {
		own = nil
	}
	for _, c := range columnlist.Parse(b.Table(lock).Columns) {
		if other.Table(lock).typeOf(c.Name) != "" && !slices.Contains(own, c.Name) {
			names = append(names, c.Name)
		}
	}
	return names
}

// SharesRule reports whether another build, too, applies a kind to a table with shared columns.
func (b *Build) SharesRule(other *Build, k *Kind) bool {
	return slices.ContainsFunc(k.Changes, func(table string) bool { return other.applies(k.Header, table) && len(b.Shared(other, table)) > 0 })
}

// sharesAll reports whether each change of a table concerns another build.
func (b *Build) sharesAll(other *Build, lock string) bool {
	return b.keeps(lock) && len(b.Shared(other, lock)) == len(columnlist.Parse(b.Table(lock).Columns))
}

// typeOf returns "" if the table lacks the column.
func (t *Table) typeOf(name string) string {
	c := xslices.Find(columnlist.Parse(t.Columns), func(c columnlist.Column) bool { return c.Name == name })
	return c.Type + c.JSON
}

func (b *Build) samplesWith(wanted func(*Sample) bool) []*Sample {
	return slices.DeleteFunc(slices.Collect(maps.Values(b.Samples)), func(s *Sample) bool { return !wanted(s) })
}

func (b *Build) samplesOf(h txn.Header) []*Sample {
	return b.samplesWith(func(s *Sample) bool { return s.Kind == h })
}

// field returns a field, or nil. As in encoding/json, capitals don't count.
func (k *Kind) field(path string) *Field {
	return xslices.FindPointer(k.Fields, func(f Field) bool { return strings.EqualFold(f.Path, path) })
}

// lacks reports whether a field would be unknown, although the struct around it is known.
func (k *Kind) lacks(path string) bool {
	if dot := strings.LastIndexByte(path, '.'); dot >= 0 {
		outer := k.field(path[:dot])
		if outer == nil || !strings.HasSuffix(outer.Type, "object") {
			return false
		}
	}
	return !k.Opaque && k.field(path) == nil
}
