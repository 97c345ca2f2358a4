package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/status"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/metadata"
)

var (
	// ErrRefused: the command would do harm, or is not possible in the current state.
	ErrRefused = errors.New("refused")
	// ErrInvalid: the command has wrong arguments.
	ErrInvalid = errors.New("invalid")
)

func refusef(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrRefused, fmt.Errorf(format, args...))
}

func invalidf(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrInvalid, fmt.Errorf(format, args...))
}

// Operator has the commands of an operator. [Cluster] implements them, and the client of
// package adminrpc sends them to a server. All methods may be called concurrently. Errors
// wrap [ErrRefused] or [ErrInvalid] if one of them is the reason.
type Operator interface {
	// Status returns the state of the cluster and of the given partitions. Without any,
	// it describes all partitions.
	Status(ctx context.Context, partitions []txn.Partition) (Status, error)
	// Survey is Status for people and monitors. If the metadata can't be read, a server answers
	// with what it knows without it, and sets [Status].MetadataProblem.
	Survey(ctx context.Context, partitions []txn.Partition) (Status, error)
	// ForgetServer makes the cluster forget a server that is not running, so that the status
	// does not miss it any more.
	ForgetServer(ctx context.Context, name string) error
	// PutStorage adds a storage. If update is set, it changes the address and group of an
	// existing storage instead.
	PutStorage(ctx context.Context, s metadata.Storage, update bool) error
	// DrainStorage marks a storage as draining, and returns how many replicas it has. No
	// new replicas come there, and the next Rebalance moves the others away. With undo,
	// the storage is in service again.
	DrainStorage(ctx context.Context, name string, undo bool) (replicas int, err error)
	// RemoveStorage removes a storage from the cluster. It must be draining and have no
	// replicas any more.
	RemoveStorage(ctx context.Context, name string) error
	// Move sets the storages that should have a partition. The new ones may all be
	// different from the old ones. If the change is allowed but unwise, Move makes it and
	// returns warnings.
	Move(ctx context.Context, p txn.Partition, to []string) (Change, []string, error)
	// Rebalance plans which storages should have which partitions, and begins the first
	// changes. A dry run only returns the plan. Call Rebalance again until nothing is
	// left.
	Rebalance(ctx context.Context, r Rebalance) (Plan, error)
	// ForceRecover gives up the members of a partition that are lost for good. If
	// r.Accept is not set, it changes nothing, and the report says what it would do.
	ForceRecover(ctx context.Context, p txn.Partition, r Recover) (Report, error)
	// UpdateMetadata brings the metadata of partitions up to date if it is older than the
	// storages, and returns these partitions. If transactions may be lost, it says which
	// ones, and changes the partition only if u.Accept is set.
	UpdateMetadata(ctx context.Context, u Update) ([]Updated, error)
	// Prefer says which servers should own a partition, or [AllPartitions]: the first of them that can.
	// Their names have commas between them. "" takes that back.
	Prefer(ctx context.Context, p txn.Partition, servers string) error
	// Checksum reads and verifies the records first to last of a replica. [Verify] uses it.
	Checksum(ctx context.Context, p txn.Partition, storage string, first, last txn.ID) (Checksum, error)
	// SetRetention changes the retention or the archive, and returns warnings. Package retention
	// has the rules. After a change, each partition opens a new session.
	SetRetention(ctx context.Context, r retention.Request) (warnings []string, err error)
}

// Leaders is a server that is alone, and tells what it knows about the partitions.
type Leaders interface {
	// Leaders returns what is known about each partition. The server has no name, so the list of
	// servers is empty.
	Leaders(ctx context.Context) ([]ServerStatus, map[txn.Partition]*Leader, error)
}

// Servers asks servers that share the partitions.
type Servers interface {
	// Ask returns the state of each given server, in the same order, and what is known about each
	// partition that one of them owns. A server that does not answer has a problem.
	Ask(ctx context.Context, servers []metadata.Server) ([]ServerStatus, map[txn.Partition]*Leader)
}

// Leader is what the server of a partition knows about it.
type Leader = status.Leader

// Cluster implements [Operator] on the metadata of a cluster. Fields that are not
// required may be left out.
type Cluster struct {
	Metadata metadata.Store           // required
	Storages *storageclient.Directory // required for commands that ask storages
	Leaders  Leaders                  // the server, if it is alone and runs
	Servers  Servers                  // set if servers share the partitions
	Watch    *Watch                   // what Survey tells when the metadata can't be read; default: an error
	Logger   *slog.Logger             // default: none
	AskMax   time.Duration            // how long a storage may take to answer; default 3 s
	// OpenArchive opens the archives that SetRetention checks. Default: folders only.
	OpenArchive func(address string) (objectstore.Store, error)
}

var _ Operator = (*Cluster)(nil)

const (
	askDefault = 3 * time.Second
	casMax     = 100 // attempts to make one change; an attempt fails only if somebody else made a change
)

func (c *Cluster) logger() *slog.Logger {
	return cmp.Or(c.Logger, slog.Default())
}

// change changes a partition's state by compare-and-set. If somebody else changes the state
// at the same time, it calls the function change again with the new state. If that function
// returns an error, nothing is written.
func (c *Cluster) change(ctx context.Context, p txn.Partition, change func(m *metadata.PartitionState) error) error {
	return compareAndSet(fmt.Sprint("the state of partition ", p), func() error {
		m, version, err := metadata.LoadPartition(ctx, c.Metadata, p)
		if err != nil {
			return partitionError(p, err)
		}
		if err := change(&m); err != nil {
			return err
		}
		_, err = metadata.SavePartition(ctx, c.Metadata, p, m, version)
		return partitionError(p, err)
	})
}

// compareAndSet repeats an attempt to change something while others change it at the same time.
func compareAndSet(what string, attempt func() error) error {
	for range casMax {
		if err := attempt(); !errors.Is(err, metadata.ErrVersion) {
			return err
		}
	}
	return fmt.Errorf("others changed %s during each of %d attempts: try again later: %w", what, casMax, metadata.ErrVersion)
}

func partitionError(p txn.Partition, err error) error {
	switch {
	case errors.Is(err, metadata.ErrNotFound):
		return invalidf("there is no partition %d: %w", p, err)
	case err != nil:
		return fmt.Errorf("partition %d: %w", p, err)
	}
	return nil
}

// Find reads the cluster's identity from its metadata. It is the first question of a command, and
// may take almost all of the command's time.
func Find(ctx context.Context, m metadata.Store) (metadata.Cluster, error) {
	ctx, cancel := EndEarly(ctx)
	defer cancel()
	return metadata.LoadCluster(ctx, m)
}

// EndEarly returns a context that ends a moment before a command's deadline. So if the command came from
// another process, that one still hears what did not answer.
func EndEarly(ctx context.Context) (context.Context, context.CancelFunc) {
	end, ends := ctx.Deadline()
	if !ends {
		return context.WithCancel(ctx)
	}
	left := time.Until(end)
	return context.WithTimeoutCause(ctx, left-min(left/10, time.Second/2), errTimeOver)
}

var errTimeOver = errors.New("gave up at the end of --timeout")

// loadsAtOnce is the number of partitions whose states are read at the same time. Each is a round trip to ZooKeeper.
const loadsAtOnce = 32

// states reads the state of all partitions.
func (c *Cluster) states(ctx context.Context) (metadata.Cluster, []metadata.PartitionState, error) {
	cluster, err := Find(ctx, c.Metadata)
	if err != nil {
		return cluster, nil, err
	}
	states, err := parallel.Collect(ctx, cluster.Partitions, loadsAtOnce, func(ctx context.Context, p txn.Partition) (metadata.PartitionState, error) {
		state, _, err := metadata.LoadPartition(ctx, c.Metadata, p)
		return state, partitionError(p, err)
	})
	if err != nil {
		return cluster, nil, err
	}
	return cluster, states, nil
}
