package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/internal/rpc/storagewire"
	"github.com/waltz-log/waltz/waltz"
)

func newStorageScrub() *command {
	cmd := newCommand(runStorageScrub, &cobra.Command{
		Use:   "scrub",
		Short: "Read and verify all records of a storage node now",
		Long: `Read and verify all records of a storage node now, as fast as the disk allows. The storage
node also does this by itself, slowly, in the background. If records are damaged, the exit
code is 1, and the partition's server repairs them within a minute.`,
		Example: "  waltz storage scrub --storage 10.0.0.1:7272 --timeout 1h",
		Args:    cobra.NoArgs,
	})
	storageFlags(cmd)
	return cmd
}

func runStorageScrub(ctx context.Context, cmd *invocation, _ []string) error {
	return onStorage(ctx, cmd, func(ctx context.Context, c *storageclient.Client) error {
		s, err := c.Scrub(ctx)
		if err != nil {
			return err
		}
		if err := printObject(cmd, scrubbed{s.Records, s.Bytes, damageRows(s.Damage)}); err != nil {
			return err
		}
		return damageLeft(s.Damage)
	})
}

// damageLeft returns an error that names the partitions with damaged records. It ignores
// damage that has lost no record, such as a damaged index.
func damageLeft(all []storagewire.Damage) error {
	var partitions []txn.Partition
	n := 0
	for _, d := range all {
		if d.LostRecords() {
			n++
			partitions = xslices.AppendNew(partitions, d.Partition)
		}
	}
	if n == 0 {
		return nil
	}
	return fmt.Errorf("%s in partitions %v: the server repairs them from other storages within a minute; if it can't, waltz cluster status prints the command to run", counted(n, "damaged range"), partitions)
}

// scrubbed is what scrub prints.
type scrubbed struct {
	Records int64       `json:"records"`
	Bytes   int64       `json:"bytes"`
	Damage  []damageRow `json:"damage"`
}

type storageRepairFlags struct {
	sources   []string
	from      int64
	to        int64
	committed int64
}

func newStorageRepair() *command {
	var flags storageRepairFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "repair",
		Short: "Repair damaged records with those of other storage nodes",
		Long: `Repair the damaged records of a replica with those of other storage nodes. Every record is
verified, and only committed records are repaired. If damage is left, the exit code is 1.
Normally the partition's server does this by itself.`,
		Example: "  waltz storage repair --storage 10.0.0.1:7272 --partition 3 --source 10.0.0.2:7272,10.0.0.3:7272",
		Args:    cobra.NoArgs,
	})
	replicaFlags(cmd)
	f := cmd.Flags()
	f.StringSliceVar(&flags.sources, "source", nil, "addresses of the storage nodes to copy records from, host:port,...")
	f.Int64Var(&flags.from, "from", 0, "first transaction ID to check; trimmed ones are skipped")
	f.Int64Var(&flags.to, "to", -1, "last transaction ID to check (default: repair the damage that is known)")
	f.Int64Var(&flags.committed, "committed", 0, "high-water mark of the partition, if the replica does not know it")
	return cmd
}

// repaired is what repair prints.
type repaired struct {
	Partition int32       `json:"partition"`
	Records   int64       `json:"records"` // number of records taken from other storages
	Bytes     int64       `json:"bytes"`
	Segments  int         `json:"segments"` // number of segments replaced
	Left      []damageRow `json:"left"`
}

func (flags *storageRepairFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	if len(flags.sources) == 0 {
		return usagef("%s needs --source host:port,...", cmd.path)
	}
	for _, addr := range flags.sources {
		if err := checkAddress("source", addr); err != nil {
			return err
		}
	}
	return onReplica(ctx, cmd, func(ctx context.Context, c *storageclient.Client, p waltz.Partition) (err error) {
		m := storageclient.Repair{Partition: p, First: txn.ID(flags.from), Last: txn.ID(flags.to), Committed: txn.ID(flags.committed)}
		sources, err := dialSources(ctx, cmd, flags.sources)
		defer func() {
			for _, s := range sources {
				err = errors.Join(err, s.Close())
			}
		}()
		if err != nil {
			return err
		}
		done, err := c.Repair(ctx, m, func(ctx context.Context, first, last txn.ID) (record.Frame, error) {
			return readFromAny(ctx, sources, p, first, last)
		})
		if err != nil {
			return err
		}
		if err := printObject(cmd, repaired{int32(p), done.Records, done.Bytes, done.Segments, damageRows(done.Left)}); err != nil {
			return err
		}
		if len(done.Left) > 0 {
			return fmt.Errorf("%s left", counted(len(done.Left), "damaged range"))
		}
		return nil
	})
}

// dialSources connects to the storages that answer. It fails only if none does.
func dialSources(ctx context.Context, cmd *invocation, addresses []string) (sources []*storageclient.Client, err error) {
	var errs []error
	for _, addr := range addresses {
		c, err := dialStorage(ctx, cmd, addr)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		sources = append(sources, c)
	}
	if len(sources) == 0 {
		return nil, errors.Join(errs...)
	}
	return sources, nil
}

// repairBytes is the size of one read from another storage.
const repairBytes = 1 << 20

func readFromAny(ctx context.Context, sources []*storageclient.Client, p waltz.Partition, first, last txn.ID) (record.Frame, error) {
	var errs []error
	for _, s := range sources {
		f, err := s.Read(ctx, p, first, last, repairBytes)
		if err == nil {
			return f, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}
