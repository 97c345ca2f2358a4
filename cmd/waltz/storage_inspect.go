package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/internal/text/bytesize"
	"github.com/waltz-log/waltz/storage"
)

type storageInspectFlags struct {
	dir        string
	partitions []int32
	quick      bool
	from       int64
	count      int
}

func newStorageInspect() *command {
	var flags storageInspectFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "inspect",
		Short: "Read the folder of a stopped storage node, without changing it",
		Long: `Read the folder of a stopped storage node, and print what its next start would find: the
cluster, the replicas and the damage. The command verifies every record, unless you add
--quick. The exit code is 1 if transactions are damaged.

It changes nothing, so the folder may be read-only, or a copy. It also reads the folder of
waltz dev or of an embedded log. While it runs, no storage node can start there. For a
storage node that runs, use waltz storage list and waltz storage scrub.

With --from, it also prints transactions of --partition. Those above "committed" may never
have been acknowledged.`,
		Example: `  waltz storage inspect --dir /var/lib/waltz/s1
  waltz storage inspect --dir /mnt/copy/s1 --quick --partition 3 --from 120 --count 5`,
		Args: cobra.NoArgs,
	})
	f := cmd.Flags()
	f.StringVar(&flags.dir, "dir", "", "folder of the storage node")
	f.Int32SliceVar(&flags.partitions, "partition", nil, "partitions to read, from 0 (default: all)")
	f.BoolVar(&flags.quick, "quick", false, "read only the journal, and the first and last record of each replica")
	f.Int64Var(&flags.from, "from", -1, "first transaction to print (default: none)")
	f.IntVar(&flags.count, "count", 10, "how many transactions to print")
	need(cmd, "dir")
	return cmd
}

// inspected is what inspect prints.
type inspected struct {
	Dir          string       `json:"dir"`
	ClusterKey   string       `json:"cluster_key"`
	JournalFiles int          `json:"journal_files"`
	Torn         string       `json:"torn,omitempty"` // where the last write was cut short
	Verified     bool         `json:"verified"`       // all records were read
	Replicas     []replicaRow `json:"replicas"`
	Harmless     []damageRow  `json:"harmless_damage"`
	Transactions []storedRow  `json:"transactions,omitempty"`
}

// storedRow is a transaction as a replica has it.
type storedRow struct {
	ID     txn.ID        `json:"id"`
	Stamp  txn.SessionID `json:"stamp"`
	Time   time.Time     `json:"time"`
	Header txn.Header    `json:"header"`
	Key    []byte        `json:"key_base64,omitempty"`
	Data   []byte        `json:"data_base64"`
}

// storedBytesMax limits the transactions that inspect keeps in memory to print them.
const storedBytesMax = 64 << 20

func (flags *storageInspectFlags) run(ctx context.Context, cmd *invocation, _ []string) (err error) {
	only := wantedPartitions(flags.partitions)
	if cmd.given("from") && (flags.from < 0 || flags.count < 1 || len(only) != 1) {
		return usagef("--from needs an ID from 0, one --partition, and a --count of 1 or more")
	}
	dir := filepath.ToSlash(flags.dir)
	if isFolder(dir + "/storage") { // of an embedded log
		dir += "/storage"
	}
	in, err := storage.Inspect(storage.Options{Dir: dir})
	if errors.Is(err, storage.ErrLocked) {
		return fmt.Errorf("%w: stop it, or ask it: waltz storage list --storage host:port", err)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, in.Close()) }()
	found := inspected{Dir: dir, ClusterKey: in.ClusterKey(), Verified: !flags.quick}
	found.JournalFiles, found.Torn = in.Journal()
	if found.Replicas, err = inspectReplicas(ctx, cmd.stderr, in, only, flags.quick); err != nil {
		return err
	}
	var unread error
	if flags.from >= 0 {
		found.Transactions, unread = readStored(ctx, in, only[0], txn.ID(flags.from), flags.count)
	}
	found.Harmless = storedDamage(in.Harmless())
	if slices.ContainsFunc(found.Replicas, func(r replicaRow) bool { return r.problem() != "" }) {
		unread = errors.Join(unread, errors.New("transactions are damaged: check the disk"))
	}
	return errors.Join(printResult(cmd, found, found.print), unread)
}

func inspectReplicas(ctx context.Context, stderr io.Writer, in *storage.Inspection, only []txn.Partition, quick bool) ([]replicaRow, error) {
	all, err := in.List(ctx, only...)
	if err != nil {
		return nil, err
	}
	for _, p := range only {
		if !slices.ContainsFunc(all, func(r storage.ReplicaReport) bool { return r.Partition == p }) {
			return nil, fmt.Errorf("the folder has no replica of partition %d", p)
		}
	}
	if !quick {
		if err := verifyStored(ctx, stderr, in, all); err != nil {
			return nil, err
		}
	}
	if all, err = in.List(ctx, only...); err != nil { // with the damage that was found meanwhile
		return nil, err
	}
	rows := []replicaRow{}
	for _, r := range all {
		row := replicaRowOf(storageclient.ReplicaReport{
			Partition: r.Partition, Promise: r.Promise, Service: storageclient.Service(r.Service), Segments: r.Segments, Bytes: r.Bytes,
		})
		if row.Damage = storedDamage(r.Damage); r.ClosedBy != nil {
			row.Closed = r.ClosedBy.Error()
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// verifyEvery is how often inspect says how far it has come.
const verifyEvery = 5 * time.Second

func verifyStored(ctx context.Context, stderr io.Writer, in *storage.Inspection, all []storage.ReplicaReport) error {
	var done, total int64
	for _, r := range all {
		total += r.Bytes
	}
	said := time.Now()
	for _, r := range all {
		err := in.Verify(ctx, r.Partition, func(bytes int64) {
			if done += bytes; time.Since(said) >= verifyEvery {
				said = time.Now()
				fmt.Fprintf(stderr, "verified %s of %s\n", bytesize.Show(done), bytesize.Show(total))
			}
		})
		if err != nil {
			return fmt.Errorf("verify partition %d: %w", r.Partition, err)
		}
	}
	return nil
}

func storedDamage(all []*storage.DamagedError) []damageRow {
	rows := []damageRow{}
	for _, d := range all {
		rows = append(rows, damageRow{int32(d.Partition), d.First, d.Last, d.File, d.Offset, d.Reason})
	}
	return rows
}

// readStored returns up to count transactions. If one can't be read, it returns those before it.
func readStored(ctx context.Context, in *storage.Inspection, p txn.Partition, next txn.ID, count int) (rows []storedRow, err error) {
	for bytes := 0; len(rows) < count; {
		if bytes > storedBytesMax {
			return rows, fmt.Errorf("these transactions have more than %s: go on with --from %d", bytesize.Show(storedBytesMax), next)
		}
		frame, err := in.Read(ctx, p, next, math.MaxInt64, 64<<10)
		if errors.Is(err, storage.ErrOutOfRange) && len(rows) > 0 {
			break
		}
		if err != nil {
			return rows, fmt.Errorf("read transaction %d: %w", next, sayStart(err))
		}
		bytes += len(frame)
		for r := range frame.Trusted() {
			rows = append(rows, storedRow{r.ID, r.Stamp, time.UnixMicro(int64(r.Time)).UTC(), r.Header, r.Key, r.Data})
			next = r.ID + 1
		}
	}
	return rows[:min(len(rows), count)], nil
}

func (found inspected) print(out io.Writer) error {
	read := "all records were read"
	if !found.Verified {
		read = "segments were not verified"
	}
	fmt.Fprintf(out, "storage in %s, cluster %q: %s; %s\n", found.Dir, found.ClusterKey, counted(found.JournalFiles, "journal file"), read)
	if found.Torn != "" {
		fmt.Fprintf(out, "the last write was cut short, in %s; nothing in it was acknowledged\n", found.Torn)
	}
	if err := printReplicaRows(out, found.Replicas); err != nil {
		return err
	}
	for _, r := range found.Replicas {
		for _, d := range r.Damage {
			fmt.Fprintln(out, "damaged:", d)
		}
	}
	for _, d := range found.Harmless {
		fmt.Fprintf(out, "damaged, but no transaction is lost: %s at %d: %s\n", d.File, d.Offset, d.Reason)
	}
	return printStored(out, found.Transactions)
}

func printStored(out io.Writer, rows []storedRow) error {
	if len(rows) == 0 {
		return nil
	}
	w := newTable(out)
	fmt.Fprintln(w, "\nid\tstamp\ttime\theader\tkey\tbytes\tstart_of_data")
	for _, r := range rows {
		fmt.Fprintf(w, "%d\t%d\t%s\t%d\t%q\t%d\t%.60q\n", r.ID, r.Stamp, r.Time.Format(time.RFC3339Nano), r.Header, r.Key, len(r.Data), r.Data)
	}
	return w.Flush()
}
