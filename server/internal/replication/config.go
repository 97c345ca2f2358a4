package replication

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/waltz-log/waltz/internal/base/options"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
)

// Storage gives a server access to the replicas of one storage, in the same process or
// over the network. All methods may be called concurrently. A refusal is a
// *[session.RefusedError].
type Storage interface {
	// Open makes the promise of a session durable and returns the replica's state.
	Open(ctx context.Context, m session.Open) (session.Promise, error)
	// Truncate drops records that are not in the chosen log. When it returns, this is
	// durable.
	Truncate(ctx context.Context, m session.Truncate) error
	// Copy adds records of the chosen log. When it returns, they are durable.
	Copy(ctx context.Context, m session.Copy) error
	// Install makes the replica a part of the session. When it returns, this is durable.
	Install(ctx context.Context, m session.Install) error
	// TryAppend queues new records and returns at once. It calls done when they are
	// durable. Calls of done come in the order of the appends of a partition, and done must
	// not block. The frame does not change until then. If TryAppend returns an error, it
	// does not call done. The errors [session.ErrFull] and [session.ErrBusy] say that
	// nothing was changed, and that the same message may be sent again later. Any other
	// error fails the replica.
	TryAppend(m session.Append, done func(session.Appended, error)) error
	// Confirm returns nil if the replica has installed the session and had not promised a
	// higher one when it was asked. It writes nothing and does not wait for a disk.
	Confirm(ctx context.Context, m session.Confirm) error
	// Read returns whole records from first up to last at most. It returns at least one,
	// and more as long as they fit into bytesMax.
	Read(ctx context.Context, p txn.Partition, first, last txn.ID, bytesMax int) (record.Frame, error)
	// ReadWithoutData is like Read, but the records come without their data. It may return
	// fewer records than fit into bytesMax.
	ReadWithoutData(ctx context.Context, p txn.Partition, first, last txn.ID, bytesMax int) (record.Frame, error)
	// At returns the ID of the first record with timestamp t or later. If there is none,
	// it returns the last ID + 1.
	At(ctx context.Context, p txn.Partition, t txn.Timestamp) (txn.ID, error)
}

// Fuller is an optional interface of a Storage. It reports a full disk even when nobody
// appends. Full may be called concurrently and must not block.
type Fuller interface {
	// Full returns a [session.ErrFull] while appends that the storage has taken wait for
	// room on its disk. Otherwise it returns nil.
	Full() error
}

// Events are the functions that a session calls.
type Events struct {
	// Committed reports that all transactions up to id are committed. Calls come one at a
	// time and id always grows, but they come on different goroutines. Committed must not
	// block and must not call the session's Close. It may be nil.
	Committed func(id txn.ID)
}

// FindFunc returns the storage that has a name in the metadata, or false if the name is
// not known. It may be called concurrently and must not block.
type FindFunc func(storage string) (Storage, bool)

// Config says which partition to open a session of, and where its replicas are. Values of
// 0 mean the default.
type Config struct {
	Partition  txn.Partition
	Generation int64              // number of the partition's assignment to this server
	Metadata   metadata.Store     // required
	Storages   map[string]Storage // by the name of the storage in the metadata; required, unless Find is set
	Find       FindFunc           // finds storages that are not in Storages; optional
	// Prepared has the storages that the last session's Prepared returned. If they are
	// still M's target, the session opens on them. Otherwise it opens on the present
	// members.
	Prepared []string
	// Retention returns what the replicas keep of the log's retention; see [session.Trim]. It is
	// called when the session opens and by [Session.Trim], and must not block. It may be nil. While
	// the setting is empty and the local start is 0, no storage gets a Trim.
	Retention func() (setting []byte, segmentBytes int64)
	Events    Events
	Logger    *slog.Logger // default: no logs
	// Backoff is the time before a failed replica is tried again. It doubles with each
	// failure, up to BackoffMax. The defaults are 50 ms and 1 s.
	Backoff    time.Duration
	BackoffMax time.Duration
	// QueueMax is how many bytes may wait to be committed before Append blocks. The
	// default is 64 MiB, the minimum 64 KiB.
	QueueMax int
	// RetryFull is the time before a replica whose disk is full is tried again. The
	// default is 250 ms.
	RetryFull time.Duration
	// LostMax is how long a session lasts without a majority of its members. By default
	// it ends at once.
	LostMax time.Duration
	// CopyMax is the size in bytes of one message to a replica that catches up. The
	// default is 1 MiB.
	CopyMax int
	// LinkMax is how many bytes may be sent to a replica before it answers. A replica
	// that needs more falls behind and catches up later. The default is 4 MiB.
	LinkMax int

	// AskMax is how long the opening of a session waits for storages that it can do
	// without. The default is 300 ms.
	AskMax time.Duration
	// AnswerMax is how long a replica may leave everything unanswered before it counts as
	// failed. The default is 5 s.
	AnswerMax time.Duration
	// ReadMax is how long a read from one replica may take before another replica is
	// asked. The default is 1 s.
	ReadMax time.Duration
	// HandOverMax is how long Close waits for the slower replicas to have all records.
	// The default is 500 ms.
	HandOverMax time.Duration
	// HealEvery is how often the replicas are asked whether they are damaged. A damaged
	// one is repaired with the records of the others. The default is 1 min. If it is
	// negative, they are never asked.
	HealEvery time.Duration
	// ConfirmEvery is how long a session may commit nothing before it checks that it is
	// still the latest. The default is 1 s.
	ConfirmEvery time.Duration
	// Settled, if set, reports whether that check is needless at the moment.
	Settled func(txn.Partition) bool
}

// pauseMin is the minimum of all options that are a time, except LostMax.
const pauseMin = time.Microsecond

func (c Config) withDefaults() (Config, error) {
	var m options.Mistakes
	m.Want(c.Metadata != nil, "Metadata is not set")
	m.Want(len(c.Storages) > 0 || c.Find != nil, "Storages and Find are not set")
	m.Want(c.Partition >= 0, "Partition is %d: want at least 0", c.Partition)
	options.AtLeast(&m, "Backoff", &c.Backoff, 50*time.Millisecond, pauseMin)
	options.AtLeast(&m, "BackoffMax", &c.BackoffMax, max(time.Second, c.Backoff), c.Backoff)
	options.AtLeast(&m, "QueueMax", &c.QueueMax, 64<<20, 64<<10)
	options.AtLeast(&m, "RetryFull", &c.RetryFull, 250*time.Millisecond, pauseMin)
	options.AtLeast(&m, "LostMax", &c.LostMax, 0, 0)
	options.AtLeast(&m, "CopyMax", &c.CopyMax, 1<<20, 1)
	options.AtLeast(&m, "LinkMax", &c.LinkMax, 4<<20, 1)
	options.AtLeast(&m, "AskMax", &c.AskMax, 300*time.Millisecond, pauseMin)
	options.AtLeast(&m, "AnswerMax", &c.AnswerMax, 5*time.Second, pauseMin)
	options.AtLeast(&m, "ReadMax", &c.ReadMax, time.Second, pauseMin)
	options.AtLeast(&m, "HandOverMax", &c.HandOverMax, 500*time.Millisecond, pauseMin)
	options.AtLeast(&m, "ConfirmEvery", &c.ConfirmEvery, time.Second, pauseMin)
	c.HealEvery = cmp.Or(c.HealEvery, time.Minute)
	c.Logger = cmp.Or(c.Logger, slog.Default())
	c.Logger = c.Logger.With("partition", int(c.Partition))
	return c, m.Err("options")
}

// HoldsMetadata reports whether there is only one storage, and its database has the metadata, too.
// Such a storage has a method HoldsMetadata. After a failover, both may have gone back together.
func HoldsMetadata(storages map[string]Storage) (holds bool) {
	for _, s := range storages {
		_, holds = s.(interface{ HoldsMetadata() })
	}
	return holds && len(storages) == 1
}
