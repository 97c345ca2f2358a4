package viewread

import (
	"cmp"
	"errors"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Source names a sink or a service in a database.
type Source struct {
	Name    string
	DB      string // the address of the database; for a service, the one that its options name
	Service bool
	// Captured says that the sink reads a captured database.
	Captured bool
	// Declared has the columns and SELECTs of a sink's file. They apply unless the database has its own. Without any,
	// SQLite shows a bool as a number, and JSON as a string. It may be nil.
	Declared *viewstate.Declarations
	// File is asked for the types of each version that becomes active, because a rebuild can change them.
	// It may be nil.
	File File
	// Coverages has an element for each of the sink's files. If there is one, a read for a
	// decision is refused after a skipped kind with locks.
	Coverages []viewstate.Coverage
}

// File is a sink file that can be read again.
type File interface {
	// SavedDeclarations returns those that the file has now, or nil if it can't be used.
	SavedDeclarations() *viewstate.Declarations
	// SavedCoverage returns the coverage that the file has now, or nil.
	SavedCoverage() *viewstate.Coverage
}

// Sink is what [OfSink] needs of a sinks.Sink.
type Sink interface {
	Name() string
	DB() string
	Captured() bool
	Declarations() *viewstate.Declarations
	Coverage() *viewstate.Coverage
}

// OfSink returns the source for a sink file. s may also be a [File]. versions has the files of the sink's
// other versions.
func OfSink[S Sink](s S, versions ...S) Source {
	file, _ := any(s).(File)
	source := Source{Name: s.Name(), DB: s.DB(), Captured: s.Captured(), Declared: s.Declarations(), File: file}
	for _, version := range append([]S{s}, versions...) {
		if c := version.Coverage(); c != nil {
			source.Coverages = append(source.Coverages, *c)
		}
	}
	return source
}

// OfService returns the source for a service.
func OfService(name, db string) Source { return Source{Name: name, DB: db, Service: true} }

// Options are the limits of a [Reader].
type Options struct {
	// Log is the log whose positions callers give, and to which they append. Default nil: positions are
	// taken to be those of the view's log, and no read is fit for a decision.
	Log applier.Log
	// PageBytesMax limits the rows of a page, as JSON. A page that reaches it has fewer rows, and a cursor.
	// Default 4 MiB.
	PageBytesMax int
	// Timeout limits a read in the database. It does not include the wait for a position. Default 10 s.
	Timeout time.Duration
	// Connections is the largest number of concurrent reads. The watcher has one more. Default 8.
	Connections int
}

func (o Options) filled() (Options, error) {
	if o.PageBytesMax < 0 || o.Timeout < 0 || o.Connections < 0 {
		return o, errors.New("the limits of a reader must not be negative")
	}
	o.PageBytesMax = cmp.Or(o.PageBytesMax, 4<<20)
	o.Timeout = cmp.Or(o.Timeout, 10*time.Second)
	o.Connections = cmp.Or(o.Connections, 8)
	return o, nil
}

func (s Source) title() string {
	if s.Service {
		return "the service " + s.Name
	}
	return "the sink " + s.Name
}

func (s Source) noVersion() error {
	return refuse(ErrNoVersion, "the database has no active version of %s: it must run first", s.title())
}
