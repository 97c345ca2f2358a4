package embedded

import (
	"cmp"
	"log/slog"
	"path"
	"time"

	"github.com/waltz-log/waltz/internal/backup/archiver"
	"github.com/waltz-log/waltz/internal/backup/keys"
	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/internal/base/options"
	"github.com/waltz-log/waltz/internal/base/quiet"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/server"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/waltz"
)

// Mode says whether [Open] opens a log, creates one, or both.
type Mode uint8

const (
	// OpenOrCreate opens the log in the folder. If there is none, it creates one.
	OpenOrCreate Mode = iota
	// OpenExisting opens the log in the folder. If there is none, Open returns a
	// *[NoLogError].
	OpenExisting
	// CreateNew creates a log. If there is one already, Open returns a
	// *[LogExistsError].
	CreateNew
)

// Options of an embedded log. Only Dir is required.
type Options struct {
	// Dir is the folder of the log. It is created if necessary.
	Dir string
	// FS is the file system. Default: that of the operating system.
	FS vfs.FS
	// Mode says whether to open or to create a log. Default: OpenOrCreate.
	Mode Mode
	// Partitions is the number of partitions, up to PartitionsMax for a new log, which gets 1 by
	// default. An existing log must have this number, unless it is 0.
	Partitions int
	// ClusterName is the name of a new log, for people. Default: "embedded".
	ClusterName string
	// Retention limits how much of the log the folder keeps: a size such as "256MiB", with at least
	// 1 MiB for each partition, an age such as "7d", "36h" or "90min", both as in "256MiB,7d", or
	// "none". It is stored. Default: the stored one, and NewRetention for a new log.
	//
	// WITHOUT AN ARCHIVE, OLDER TRANSACTIONS ARE DELETED. That is only possible for a new log, and
	// a service refuses such a log.
	Retention string
	// NewRetention is the Retention of a log that this call creates, if that field is empty. An
	// existing log keeps its own. Default: "none".
	NewRetention string
	// Hold holds back trimming: it returns the lowest ID of a partition that the program still needs.
	// Return 0 as long as that is not known. The log then grows beyond its retention. Hold is called
	// about once a second, even before Open returns, and must not block.
	//
	// A log that is created with a Hold trims nothing while a program without one has it open.
	// Default: only the retention decides.
	Hold func(waltz.Partition) waltz.ID
	// Archive is where the whole log is kept: a folder outside Dir, s3://BUCKET/PREFIX, or "none".
	// The log writes a backup there, and reads from it what Retention has trimmed. So it has the
	// only copy of old transactions. S3 needs package embedded/s3archive. The address is stored.
	// Default: the stored one, and "none" for a new log.
	Archive string
	// EarlierArchive is the new address of an earlier archive that has moved. It is stored.
	EarlierArchive string
	// DropEarlierArchives makes the log forget its earlier archives, which may then be deleted. Open
	// fails while the log needs one. The log output says when it no longer does.
	DropEarlierArchives bool
	// AcceptArchiveLoss is how many trimmed transactions the log may give up for good, because its
	// archives have lost them or later ones. If there are more, Open fails and says how many. Set it
	// only for a single start, together with a new, empty Archive, or with AllowHoles.
	AcceptArchiveLoss int64
	// AllowHoles makes AcceptArchiveLoss give up only what no sound pack has. See [waltz.Retention].
	AllowHoles bool
	// OnArchiveLoss is told first what AcceptArchiveLoss gives up, also if that is too much. It may be nil.
	OnArchiveLoss func(lost waltz.Holes)
	// PruneAfter is how long the archive keeps incremental objects whose transactions are also in packs.
	// A negative value keeps them forever. It is not stored. Default: 24 h.
	PruneAfter time.Duration
	// Keys says where the archive's backup finds the keys of personal data. Package app sets it. Other programs
	// with such data back up the keys in another way, and set Keys.Elsewhere. Default: nowhere.
	Keys keys.Source
	// Listen is a TCP address on which other processes can reach the log. Port 0 means
	// any free port. Without TLS, it must be a loopback address. Default: no TCP.
	Listen string
	// TrustNetwork allows any Listen without TLS. Everybody who reaches it can then read and change the log.
	TrustNetwork bool
	// Sharing says whether other processes of the same user can use the folder's address at the same time.
	// Default: Exclusive.
	Sharing Sharing
	// Opened is called when this process has opened the folder. With Shared, that may be long after the client
	// was made. It gives the user of a scheme [Waltz.Done] and [Waltz.Collectors], and must not block. It may be nil.
	Opened func(*Waltz)
	// TLS names the files with which the log and other processes prove to each other who they
	// are. They are read again for each new connection. Clients in this process connect
	// without TLS. Default: Listen serves everybody, without encryption.
	TLS waltz.TLS
	// TLSAllow has the names of the certificates with which other processes may connect.
	// Default: all certificates that the authorities in TLS.CA have issued.
	TLSAllow []string
	// Policy is a YAML file that gives the names of certificates their roles: which partitions
	// they may read, and to which they may append. Everything else is denied. Changes of the file
	// count after about a second. It needs TLS. Clients in this process have all roles. Default:
	// everybody who can connect may do everything.
	Policy string
	// Server has the limits of the server. Open sets its identity, metadata, replicas and hold.
	Server server.Options
	// Storage has the limits of the storage. Open sets its folder, file system and
	// cluster key.
	Storage storage.Options
	// ReadyMax limits how long Open waits until all partitions are open. Default: 30 s.
	ReadyMax time.Duration
	// Logger is the logger. Default: the warnings and errors go to slog.Default().
	Logger *slog.Logger

	// AcceptLoss opens damaged partitions, and those whose files were replaced by
	// older ones. All transactions that can still be read are kept. The others are
	// lost for good, and a log line says which ones. Rebuild all views that have
	// applied them. Set AcceptLoss only for a single start, and only if there is no
	// backup.
	AcceptLoss bool

	unwatched bool // the caller can't see Done and Err, so a failure is logged
}

// PartitionsMax is the largest number of partitions of a new log.
const PartitionsMax = metadata.PartitionsMax

// ExistingPartitionsMax is the largest number of partitions of a log that can be opened.
const ExistingPartitionsMax = metadata.ExistingPartitionsMax

const (
	partitionsDefault = 1
	nameDefault       = "embedded"
	readyDefault      = 30 * time.Second
)

func (o Options) withDefaults() (Options, error) {
	var m options.Mistakes
	m.Want(o.Dir != "", "Dir is not set")
	m.Want(o.Partitions >= 0 && o.Partitions <= o.partitionsMax(), "Partitions is %d: want 1 to %d", o.Partitions, PartitionsMax)
	m.Want(o.Mode <= CreateNew, "Mode is %d: want OpenOrCreate, OpenExisting or CreateNew", o.Mode)
	m.Want(o.Sharing <= Guest, "Sharing is %d: want Exclusive, Shared or Guest", o.Sharing)
	m.Want(o.Policy == "" || o.TLS != waltz.TLS{}, "Policy is set, but TLS is not: roles belong to certificates")
	m.Want(o.TrustNetwork || o.TLS.CheckListen(o.Listen) == nil, "Listen is %s: %v: use 127.0.0.1, or set TLS, or allow that with TrustNetwork", o.Listen, secure.ErrOpen)
	options.AtLeast(&m, "ReadyMax", &o.ReadyMax, readyDefault, 0)
	_, err := o.retentionRequest().Resolve()
	m.Want(err == nil, "%v", err)
	_, err = retention.Request{Limit: o.NewRetention}.Resolve()
	m.Want(err == nil, "NewRetention: %v", err)
	if o.Server.OpenArchive == nil {
		o.Server.OpenArchive = archiver.OpenFolder
	}
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	o.ClusterName = cmp.Or(o.ClusterName, nameDefault)
	o.Logger = cmp.Or(o.Logger, quiet.Logger(slog.Default()))
	o.Dir = path.Clean(o.Dir)
	return o, m.Err("embedded options")
}

// partitionsMax returns the limit for Partitions, which depends on whether Dir has a log.
func (o Options) partitionsMax() int {
	if o.Partitions > PartitionsMax {
		if _, err := cmp.Or[vfs.FS](o.FS, vfs.OS{}).Stat(path.Join(o.Dir, metadataDir)); err == nil {
			return ExistingPartitionsMax
		}
	}
	return PartitionsMax
}
