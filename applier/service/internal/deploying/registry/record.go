// Package registry knows what has gone into the tables of a service, and so which programs may go on with them. It
// does no I/O. The service keeps the [Record] in its database, beside the high-water marks.
//
// A part is a kind of transaction, a field of one, or a table or entity that it changes. [Record.Admit] declares the
// parts of a program when it starts. [Record.Pass] is called in the SQL transaction that applies a batch, and the
// first transaction with a part settles its state:
//
//	              applied by a program that has it
//	declared ──────────────────────────────────────► used       programs without it are refused
//	    │         left out on purpose
//	 (none) ───────────────────────────────────────► skipped    programs with it are refused
//
// A program that meets a declared or used part which it lacks stops before that transaction. So a canary harms
// nobody until one of its transactions is in the log. A start without a declared part withdraws it, as a rollback must.
// A program that has the part declares it again with its next batch.
//
// A start changes the record only while all high-water marks are locked, and each batch reads it.
package registry

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/release"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// The versions of the stored form. They have the same fields. The second says that idempotency keys
// expire, and keeps out the releases that would not find them.
const (
	format         = 1
	formatExpiring = 2
)

// State is the state of a part.
type State string

// The states, as they are stored.
const (
	declared  State = "declared"
	used      State = "used"
	skipped   State = "skipped"
	inherited State = "inherited" // it is older than the record, so only the log knows whether it was used
	withdrawn State = "withdrawn" // a program without it has started since it was declared, and may pass
)

// Record is what is known about the tables of one service.
type Record struct {
	Observed

	Format  int `json:"format"`
	Version int `json:"version"`
	// Partial means that kinds may have been skipped which are not in Kinds.
	Partial  bool `json:"partial,omitempty"`
	Building bool `json:"building,omitempty"` // the version has not served yet
	// FirstFence is that of the program that has built the tables.
	FirstFence int `json:"first_fence,omitempty"`
	// Admitted is how many records the fence had when it last admitted an instance on these tables.
	Admitted int                    `json:"admitted,omitempty"`
	Fence    int                    `json:"fence,omitempty"` // the highest of the programs that have started
	Kinds    map[waltz.Header]*Kind `json:"kinds"`
	Tables   map[string]*Table      `json:"tables"`
	Zones    []string               `json:"zones,omitempty"` // of the instances that have started
	// OriginalReactions are the reactions that every program has had since the log was empty. Earlier releases
	// drop the field, which only weakens the check for a missing reaction.
	OriginalReactions []string `json:"original_reactions,omitempty"`
	// Indexes has the work on the entries of indexes, by their names.
	Indexes map[string]Progress `json:"indexes,omitempty"`
	// Functions shows whether a program has edited a function.
	Functions Functions `json:"functions,omitzero"`
	// Damaged is when rows were last found to differ from the log. Earlier releases drop it, and IndexBuilds.
	Damaged time.Time `json:"damaged,omitzero"`
	// Wrong has the tables in which the last verification has found differences. No decision may read them.
	Wrong []string `json:"wrong,omitempty"`
	// IndexBuilds are the last programs that have served with complete indexes.
	IndexBuilds []string `json:"index_builds,omitempty"`
	// MissedBy is the last build that has found a value missing in an added column while it served. Releases before
	// 0.7.0 drop the field, and the build then finds that again.
	MissedBy string `json:"missed_by,omitempty"`
	// Releases are the last programs that have served on these tables.
	Releases release.List `json:"releases,omitempty"`
	// Reports are those of the last release. A gateway finds the types of their columns from them.
	Reports []plain.View `json:"reports,omitempty"`
}

// Kind is the record of a kind of transaction.
type Kind struct {
	Name    string           `json:"name,omitempty"`
	State   State            `json:"state"`
	Fields  map[string]*Part `json:"fields,omitempty"`
	Changes map[string]*Part `json:"changes,omitempty"` // by [Subject.ID]
	Before  []int            `json:"before,omitempty"`  // the fences for which it has had an earlier function
	// Samples are transactions of the service itself. They show whether a program places them as it did.
	Samples map[waltz.Partition]waltz.ID `json:"samples,omitempty"`
	GoTypes GoTypes                      `json:"go_types,omitempty"`
}

// Part is the record of a field, or of something that a kind changes.
type Part struct {
	State State  `json:"state"`
	Type  string `json:"type,omitempty"` // of a field; the placement; or the shape of an index
	Lock  string `json:"lock,omitempty"` // the name of the locks; or the feature of an index
	// Guards means that a program without this part would leave a table incomplete.
	Guards  bool    `json:"guards,omitempty"`
	GoTypes GoTypes `json:"go_types,omitempty"` // of a field
	Gap     *Gap    `json:"gap,omitempty"`      // of a table that a kind with FromNowOn changes
}

// Table is the record of a table that Waltz keeps.
type Table struct {
	Columns string   `json:"columns"`
	Made    bool     `json:"made"`              // the database has it with these columns
	Written bool     `json:"written,omitempty"` // transactions may have changed it
	Indexes []string `json:"indexes,omitempty"`
	// Unchecked has the added columns that have values, until a start has checked the log for them.
	Unchecked map[string]FirstValues `json:"unchecked,omitempty"`
}

// Parse reads a record. An empty text is the record of a service that has none yet.
func Parse(text string) (*Record, error) {
	r := &Record{Kinds: map[waltz.Header]*Kind{}, Tables: map[string]*Table{}}
	if text == "" {
		return r, nil
	}
	if err := json.Unmarshal([]byte(text), r); r.Format > viewstate.AsideFormat {
		return nil, ErrAside
	} else if r.Format > formatExpiring {
		return nil, fmt.Errorf("the record of the service has format %d, and this program knows %d: %w", r.Format, formatExpiring, ErrOutdated)
	} else if err != nil {
		return nil, fmt.Errorf("the record of the service is damaged: %w", err)
	}
	return r, nil
}

// String returns the stored form.
func (r *Record) String() string {
	text, _ := json.Marshal(r) // its types can't fail
	return string(text)
}

// ErrOutdated means that the program lacks a part of a transaction.
var ErrOutdated = errors.New("a newer version of the service uses the database: start that version instead")

// ErrAside means that SQL readers have the names of the version's tables.
var ErrAside = errors.New("the tables of this version are aside, because a later version has taken their names: a start of this build, or its migrate, moves them back")

// Program is what a program declares.
type Program struct {
	Version    int
	Partitions int    // of its log
	Zone       string // of its process; see ZoneName
	Kinds      []*Declared
	Ignored    map[waltz.Header]bool
	Tables     map[string]string // that Waltz keeps, with their columns
	Own        map[string]bool   // tables that its own statements create
	Indexes    []Index           // that decisions read

	// Its start finds these out.
	NextVersion   int             // the lowest Version above all that have tables; 0 if that is unknown
	OtherDatabase string          // of the service, if a new build starts beside one; FromNowOn then excuses nothing new
	Conflicts     map[string]bool // tables in which the database has an added column with another type
	Added         []Column        // unused columns that the database has, and that the log leaves null
}

// Declared is a kind of a program.
type Declared struct {
	Header    waltz.Header
	Name      string
	GoType    string // see shape.Field
	Fields    []Field
	Changes   []Subject
	Keeps     bool // it changes tables that Waltz keeps
	SQL       bool // it has own SQL
	FromNowOn bool // it does not need the past
	Follows   bool // it is another service's, and has only the fields that it needs
	// Ignores reports whether a field, entity or table is left out on purpose.
	Ignores func(name string) bool
}

// Field is a field of a kind.
type Field struct{ Path, Type, GoType string }

// Subject is something that a kind changes.
type Subject struct {
	Sort, Name, Placement string
	Lock                  string // the name of a table's locks
}

// The sorts of subjects.
const (
	Entity   = "entity"
	Kept     = "table"
	ownTable = "own table"
	lookup   = "index"
)

// Followed is the placement of a table whose rows all partitions share.
const Followed = "followed"

// AlsoFollowed is like Followed, for a kind that has an Apply, too.
const AlsoFollowed = Followed + " beside Apply"

// ID identifies the subject in a record, and names it in messages.
func (s Subject) ID() string { return s.Sort + " " + s.Name }

// Next returns the Version with which the program would build new tables.
func (p *Program) Next() int { return max(p.NextVersion, p.Version+1) }

// Kind returns a kind of the program, or nil.
func (p *Program) Kind(h waltz.Header) *Declared {
	return xslices.Find(p.Kinds, func(k *Declared) bool { return k.Header == h })
}

// has reports whether a kind of the program has a subject.
func (p *Program) has(k *Declared, id string) bool {
	if sort, name := split(id); sort == ownTable {
		return p.Own[name]
	}
	return slices.ContainsFunc(k.Changes, func(s Subject) bool { return s.ID() == id })
}

func split(id string) (sort, name string) {
	for _, sort := range []string{Entity, Kept, ownTable, lookup} {
		if len(id) > len(sort) && id[:len(sort)+1] == sort+" " {
			return sort, id[len(sort)+1:]
		}
	}
	return "", id
}

func (k *Declared) hasField(path string) bool {
	return slices.ContainsFunc(k.Fields, func(f Field) bool { return strings.EqualFold(f.Path, path) })
}

// field returns the record of a field, or nil. As in encoding/json, capitals don't count.
func (k *Kind) field(path string) *Part {
	if part := k.Fields[path]; part != nil {
		return part
	}
	for other, part := range k.Fields {
		if strings.EqualFold(other, path) {
			return part
		}
	}
	return nil
}

// Has reports whether the tables have transactions of a kind, and returns its name. If path is not "", they must have that field.
func (r *Record) Has(h waltz.Header, path string) (name string, has bool) {
	k := r.Kinds[h]
	if k == nil {
		return "", false
	}
	if path == "" {
		return k.Name, k.State == used
	}
	return k.Name, k.field(path) != nil && k.field(path).State == used
}

func put[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[key] = value
}

func (r *Record) rebuild() string { return Rebuild(r.Version) }

// Rebuild returns the remedy for tables of a version that lack something.
func Rebuild(version int) string {
	return fmt.Sprintf("set Options.Version to %d, which builds new tables from the log beside the old ones", version+1)
}
