package storage

import (
	"cmp"
	"log/slog"
	"runtime"
	"time"

	"github.com/waltz-log/waltz/internal/base/options"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage/internal/header"
	"github.com/waltz-log/waltz/storage/internal/journal"
	"github.com/waltz-log/waltz/storage/internal/segment"
)

// Options says where a storage is and how much it may use. Only Dir and ClusterKey are
// required. Everything that defines the format on disk is a constant and not an option.
type Options struct {
	// Dir is the folder of the storage. It is created if it does not exist. Required.
	Dir string
	// FS is the file system. Default: the operating system's.
	FS vfs.FS
	// ClusterKey is the identity of the cluster, 1 to 64 bytes. Open refuses a folder that
	// belongs to another cluster. Required.
	ClusterKey string
	// Logger gets one line for each change of state. Default: none.
	Logger *slog.Logger
	// JournalFileBytes is the size of a journal file. Files are filled with zeros before
	// they are used, so at least two of them exist at any time. Default 64 MiB, at least
	// 16 KiB, rounded up to a multiple of 4 KiB. It may be changed before each start.
	JournalFileBytes int64
	// JournalFilesMax is how many journal files may wait for a checkpoint before appends
	// have to wait. Default 8, at least 2.
	JournalFilesMax int
	// SegmentBytes is the size of a segment file. When a segment is full, the partition
	// begins the next one. Trim may set a lower size for a replica. Default 64 MiB, at least 4 KiB.
	SegmentBytes int64
	// QueueBytes is how much may wait for the journal. Above it, Append has to wait. It is
	// also how much unused memory the storage keeps for later appends. Default 16 MiB, at
	// least 64 KiB.
	QueueBytes int
	// FlushBytes is how many bytes of records the storage collects in memory before it
	// writes them to segments. Default 1 MiB, at least 4 KiB.
	FlushBytes int
	// BacklogBytes is how much may wait in memory for the segments. Above it, Append has to
	// wait. If the disk is full, it is refused instead. Default 64 MiB, at least FlushBytes.
	BacklogBytes int
	// OpenFilesMax is how many files are kept open for reading. Default 256, at least 4.
	OpenFilesMax int
	// BulkReads is how many large reads may run at the same time. Others have to wait. A
	// read of 128 KiB or more is large. Such reads come from replicas and subscribers that
	// catch up. Default half of the processors, at least 1.
	BulkReads int
	// ScrubBytesPerSecond is how fast the background scrub reads when the disk is idle.
	// While appends arrive without a pause, the scrub reads at a sixteenth of this speed.
	// Default 8 MiB, at least 64 KiB. A negative value turns the background scrub off.
	ScrubBytesPerSecond int64
	// ScrubInterval is the pause between two passes of the background scrub. Default 24 h,
	// at least 1 s.
	ScrubInterval time.Duration
	// EraseInterval is how often the storage looks for trimmed records that are still in the
	// journal, or in a segment with other records. They leave the disk within two intervals.
	// Default 1 h, at least 1 s.
	EraseInterval time.Duration
	// ReserveBytes is how much of the disk stays free. Appends that would take a part of it are
	// refused, so that a full storage can still be restarted, read and moved. Default 256 MiB, but
	// at most an eighth of the free space and the log together. A negative value turns the
	// reserve off.
	ReserveBytes int64
	// RetryInterval is the time between two attempts to write to a full disk, and between two
	// looks at the free space. Default 250 ms, at least 1 ms.
	RetryInterval time.Duration
	// Remedies are added to log messages about damage. The default texts fit a partition
	// that has other replicas.
	Remedies Remedies
	// Events are called when something happens.
	Events Events
}

// Remedies tell an operator what to do about damage.
type Remedies struct {
	Records string // for records in segments that can't be read
	Journal string // for a replica that takes no more messages, because the journal lost a part of it
}

// Events are functions that a storage calls, for example to collect metrics. They must not
// block. A nil function is not called.
type Events struct {
	// Committed is called for each group after it was synced. It gets the time that the
	// write and the sync took, and the number of bytes and appends in the group. It runs on
	// the goroutine that writes the journal.
	Committed func(sync time.Duration, bytes, appends int)
	// Damaged is called when damage is found for the first time.
	Damaged func(*DamagedError)
}

// Check returns an error that lists all mistakes in the options, or nil. A missing
// ClusterKey is no mistake here: only Open needs it.
func (o Options) Check() error {
	o.ClusterKey = cmp.Or(o.ClusterKey, "any")
	_, err := o.withDefaults()
	return err
}

func (o Options) withDefaults() (Options, error) {
	var m options.Mistakes
	m.Want(o.Dir != "", "Dir is not set")
	n := len(o.ClusterKey)
	m.Want(n >= 1 && n <= header.ClusterMax, "ClusterKey has %d bytes: want 1 to %d", n, header.ClusterMax)
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	o.Logger = cmp.Or(o.Logger, slog.Default())
	if o.Remedies == (Remedies{}) {
		o.Remedies = Remedies{
			Records: "nothing to do if another replica is undamaged: the server repairs this one within a minute. Otherwise run waltz cluster status",
			Journal: "waltz cluster status names the command that has the replica filled again by the others",
		}
	}
	options.AtLeast(&m, "JournalFileBytes", &o.JournalFileBytes, 64<<20, 4*journal.Block)
	o.JournalFileBytes = (o.JournalFileBytes + journal.Block - 1) &^ (journal.Block - 1)
	options.AtLeast(&m, "JournalFilesMax", &o.JournalFilesMax, 8, 2)
	options.AtLeast(&m, "SegmentBytes", &o.SegmentBytes, 64<<20, segment.BytesMin)
	options.AtLeast(&m, "QueueBytes", &o.QueueBytes, 16<<20, 64<<10)
	options.AtLeast(&m, "FlushBytes", &o.FlushBytes, 1<<20, 4<<10)
	options.AtLeast(&m, "BacklogBytes", &o.BacklogBytes, max(64<<20, o.FlushBytes), o.FlushBytes)
	options.AtLeast(&m, "OpenFilesMax", &o.OpenFilesMax, 256, 4)
	options.AtLeast(&m, "BulkReads", &o.BulkReads, max(runtime.GOMAXPROCS(0)/2, 1), 1)
	if o.ScrubBytesPerSecond >= 0 {
		options.AtLeast(&m, "ScrubBytesPerSecond", &o.ScrubBytesPerSecond, 8<<20, 64<<10)
	}
	options.AtLeast(&m, "ScrubInterval", &o.ScrubInterval, 24*time.Hour, time.Second)
	options.AtLeast(&m, "EraseInterval", &o.EraseInterval, time.Hour, time.Second)
	options.AtLeast(&m, "RetryInterval", &o.RetryInterval, 250*time.Millisecond, time.Millisecond)
	return o, m.Err("storage options")
}
