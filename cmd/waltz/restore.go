package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/admin"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/restore"
	"github.com/waltz-log/waltz/internal/txn"
)

func newRestore() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore",
		Short: "Make an embedded log or a cluster from a backup",
		Long: `Make a new log from a backup: an embedded log in a folder (--dir), or a cluster. For a
cluster, start empty storage nodes first, name them with --storage, and name empty
metadata with --zk or --metadata. Start the servers afterwards. No log is overwritten.

Transactions keep their IDs, stamps, times, keys and locks. The log gets a new cluster
key, so restart all applications. A view continues, unless it has more than was restored.

The partitions of a backup may end at different times. --until cuts them all at one time,
and --until complete takes the latest time that all of them have reached.

If the command is stopped, run it again: it continues where it stopped. Until it has
finished, nobody can use the new log.

` + destinationHelp,
		Example: `  waltz restore --from /var/backups/waltz --dir /var/lib/ledger
  waltz restore --from /var/backups/waltz --until 2026-01-31T12:00:00Z --dir /tmp/yesterday
  waltz restore --from s3://backups/ledger --zk 10.0.0.1:2181 --storage s1=10.0.0.1:7272 --storage s2=10.0.0.2:7272 --storage s3=10.0.0.3:7272`,
		Args: cobra.NoArgs,
		RunE: runRestore,
	}
	f := cmd.Flags()
	f.String("from", "", "the backup: a folder or s3://BUCKET/PREFIX")
	f.String("until", "", `skip what was committed after a time, such as 2026-01-31T12:00:00Z, or "complete" (default: restore all)`)
	f.Bool("accept-data-loss", false, "if the backup is damaged, restore the part before the damage")
	f.String("dir", "", "folder of the new embedded log")
	metadataFlags(cmd, "where to keep the new cluster's metadata")
	f.StringArray("storage", nil, "a storage node of the new cluster, name=host:port/group; repeat the flag for each storage node")
	f.Int("replicas", 0, "number of replicas of each partition (default: 3, or fewer if there are fewer storage nodes)")
	f.String("name", "", "name of the new log, shown to people (default: that of the old one)")
	tlsFlags(cmd)
	need(cmd, "from")
	return cmd
}

// restoredLog is what restore prints.
type restoredLog struct {
	ClusterKey    string     `json:"cluster_key"`
	ClusterName   string     `json:"cluster_name"`
	RestoredFrom  string     `json:"restored_from"` // the cluster key of the backup's log
	Partitions    int        `json:"partitions"`
	Transactions  int64      `json:"transactions"`
	Cuts          []txn.ID   `json:"cuts"`           // the last transaction of each partition
	CompleteUntil backupTime `json:"complete_until"` // the log has all that was acknowledged before it
	BytesCopied   int64      `json:"bytes_copied"`   // by this call, not counting replicas
	Seconds       float64    `json:"seconds"`
}

func runRestore(cmd *cobra.Command, _ []string) error {
	began := time.Now()
	into, err := restorePlace(cmd)
	if err != nil {
		return err
	}
	o, err := restoreSource(cmd)
	if err != nil {
		return err
	}
	var done atomic.Int64
	o.Progress = done.Store
	all, _ := o.Backup.Size()
	stop := progress(cmd.Context(), cmd.ErrOrStderr(), func() string {
		return fmt.Sprintf("%d of the backup's %d transactions are restored", done.Load(), all)
	})
	r, err := into(o)
	stop()
	if err != nil {
		return adviseRestore(err)
	}
	out := restoredLog{
		ClusterKey: r.Cluster.Key, ClusterName: r.Cluster.Name, RestoredFrom: r.From.Key, Partitions: r.Cluster.Partitions, Cuts: r.From.Cuts,
		CompleteUntil: completeUntil(&o.Backup.State), BytesCopied: r.Bytes, Seconds: time.Since(began).Seconds(),
	}
	if o.Until != 0 && o.Until < o.Backup.Complete() {
		out.CompleteUntil = backupTime{new(o.Until.Time())}
	}
	for _, cut := range r.From.Cuts {
		out.Transactions += int64(cut + 1)
	}
	return printObject(cmd, out)
}

// restorePlace checks the flags that say where the new log is, and returns the function that restores it.
func restorePlace(cmd *cobra.Command) (func(restore.Options) (restore.Result, error), error) {
	name := func(o restore.Options) string {
		if f := cmd.Flag("name"); f.Changed {
			return f.Value.String()
		}
		return o.Backup.Name
	}
	dir := cmd.Flag("dir").Value.String()
	cluster := metadataAddress(cmd) != "" || cmd.Flag("storage").Changed || cmd.Flag("replicas").Changed
	switch {
	case (dir != "") == cluster:
		return nil, usagef("%s needs either --dir, or --storage with --zk or --metadata; see %[1]s --help", cmd.CommandPath())
	case dir != "":
		dir, err := filepath.Abs(dir)
		return func(o restore.Options) (restore.Result, error) { return restoreFolder(cmd, dir, name(o), o) }, err
	}
	if err := needMetadata(cmd); err != nil {
		return nil, err
	}
	f, err := restoreFounding(cmd)
	return func(o restore.Options) (restore.Result, error) {
		f.Name = name(o)
		return restoreCluster(cmd, f, o)
	}, err
}

// restoreFounding returns the cluster that --storage and --replicas describe, with one partition.
func restoreFounding(cmd *cobra.Command) (f admin.Founding, err error) {
	list, err := cmd.Flags().GetStringArray("storage")
	if err != nil {
		return f, err
	}
	for _, entry := range list {
		s, err := parseStorage(entry)
		if err != nil {
			return f, err
		}
		f.Storages = append(f.Storages, s)
	}
	if f.Replicas, err = cmd.Flags().GetInt("replicas"); err != nil {
		return f, err
	}
	f.Partitions = 1
	if err := f.Check(); err != nil {
		return f, &usageError{err}
	}
	return f, nil
}

// restoreSource opens the backup, and returns the options that say what is restored of it.
func restoreSource(cmd *cobra.Command) (o restore.Options, err error) {
	until := cmd.Flag("until")
	if until.Changed && until.Value.String() != "complete" {
		// A duration would mean another time when the command is started again.
		t, err := time.Parse(time.RFC3339Nano, until.Value.String())
		if err != nil || t.Unix() <= 0 {
			return o, usagef(`--until %q: want a time after 1970 with its zone, as in 2026-01-31T12:00:00Z, or "complete"`, until.Value)
		}
		o.Until = txn.TimestampOf(t)
	}
	if o.Backup, err = openRestored(cmd); err != nil {
		return o, adviseRestore(err)
	}
	switch complete := o.Backup.Complete(); {
	case until.Value.String() == "complete" && complete == 0:
		return o, errors.New("the backup is not complete up to any time, because its first copy has not finished: leave out --until to restore what it has")
	case until.Value.String() == "complete":
		o.Until = complete
	case complete == 0:
		fmt.Fprintln(cmd.ErrOrStderr(), "warning: the first copy of this backup has not finished, so any partition may lack transactions")
	case o.Until > complete:
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: the backup is complete only until %s, so the log may lack transactions from before --until\n", fieldText(complete.Time()))
	}
	return o, nil
}

// openRestored opens the backup, or with --accept-data-loss its part before any damage.
func openRestored(cmd *cobra.Command) (*backup.Reader, error) {
	store, err := openDestination(cmd, "from")
	if err != nil {
		return nil, err
	}
	if cmd.Flag("accept-data-loss").Value.String() != "true" {
		return backup.Open(cmd.Context(), store)
	}
	stop := progress(cmd.Context(), cmd.ErrOrStderr(), func() string { return "reading the whole backup to find its first damage" })
	r, damage, err := backup.OpenIntact(cmd.Context(), store)
	stop()
	if damage != nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: %v; only the part before the damage is restored\n", damage)
	}
	return r, err
}

// adviseRestore adds the remedy to the error of a damaged backup.
func adviseRestore(err error) error {
	if _, damaged := errors.AsType[*backup.DamageError](err); damaged {
		return fmt.Errorf("%w: put a good copy of it there and run this command again, or add --accept-data-loss to restore only the part before it", err)
	}
	return err
}
