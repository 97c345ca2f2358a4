package capturer

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/waltz-log/waltz/internal/base/options"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/waltz"
)

// Options of a [Capturer]. Name, Source, Log, Tables and Needs are required.
type Options struct {
	Name   capture.Name
	Source string // the address of the PostgreSQL database
	Log    *waltz.Client

	// Tables are the names of all tables that the views mention, as they are written there.
	Tables []capture.TableName
	// Objects are the names of the types and functions in the views. It may be empty.
	Objects []capture.ObjectName
	// Needs says which columns the views use. It is called again whenever the catalog changes. If it can
	// resolve only some views, it returns their needs together with an error.
	Needs func(*capture.Catalog) ([]capture.Need, error)
	// Names returns what the views' names are bound to. The catalog has its last result. Default: none are bound.
	Names func(*capture.Catalog) capture.Names
	// FirstNames returns that result from elsewhere, if the log has no manifest. It may be nil.
	FirstNames func(context.Context) capture.Names

	// Logger gets changes of state and the progress of copies. Default: no log output.
	Logger *slog.Logger

	// Heartbeat is how often a position that has moved without changes is appended, so that the slot can
	// release WAL. Default 10 s, at least 1 ms.
	Heartbeat time.Duration
	// Poll is how often an idle capturer reads the catalog, and the longest wait before another attempt
	// after a failure. Default 2 s, at least 1 ms.
	Poll time.Duration
	// SilenceMax is how long the stream may be silent while the source is not busy with it. Then the capturer
	// connects again. Default 2 min, at least 1 ms.
	SilenceMax time.Duration
	// QueryMax is how long a look at the catalog or the slot may take. Then the capturer connects again, and may find
	// a new primary. The stream can't notice that, since it is not read meanwhile. Default 2 min, at least 1 ms.
	QueryMax time.Duration
	// ChunkBytes is the size at which a chunk of a copy ends. Default 4 MiB, from 1 byte to 64 MiB.
	ChunkBytes int
}

// filled returns the options with their defaults, or all their mistakes.
func (o Options) filled() (Options, error) {
	var m options.Mistakes
	m.Want(o.Name != "", "Name is empty: want the name of the capture")
	m.Want(o.Source != "", "Source is empty: want the address of a PostgreSQL database")
	m.Want(o.Log != nil, "Log is nil: want a client")
	m.Want(len(o.Tables) > 0, "Tables is empty: want the tables that views use")
	m.Want(o.Needs != nil, "Needs is nil: want a function")
	options.AtLeast(&m, "Heartbeat", &o.Heartbeat, 10*time.Second, time.Millisecond)
	options.AtLeast(&m, "Poll", &o.Poll, 2*time.Second, time.Millisecond)
	options.AtLeast(&m, "SilenceMax", &o.SilenceMax, 2*time.Minute, time.Millisecond)
	options.AtLeast(&m, "QueryMax", &o.QueryMax, 2*time.Minute, time.Millisecond)
	options.Between(&m, "ChunkBytes", &o.ChunkBytes, 4<<20, 1, 64<<20)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return o, m.Err("capture options")
}
