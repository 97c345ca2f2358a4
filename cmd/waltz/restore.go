package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/archive/objectstore/s3"
	"github.com/waltz-log/waltz/internal/backup/restore"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
)

type restoreFlags struct {
	options  restore.Request
	until    string
	clock    string
	moveFrom string
	dir      string
	into     string
	storages []string
	keysDBs  []string
	replicas int
	name     string
}

func newRestore() *command {
	var flags restoreFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "restore",
		Short: "Make a new log from a backup, or move a log",
		Long: `Make a new log from a backup: in a folder (--dir), in PostgreSQL (--into) or as a cluster.
For a cluster, start empty storage nodes first, name them with --storage, and name empty
metadata with --zk or --metadata. Start the servers afterwards. No log is overwritten.

Transactions keep their IDs, stamps, times, keys and locks. The log gets a new cluster
key, so restart all applications. A view continues, unless it has more than was restored.

Providers remember effects that the backup lacks. So services run no reactions in the new
log before waltz resume.

To move a log, run waltz log seal and waltz backup run, and name it with --move-from.
The command then refuses a backup that lacks anything, and reactions need no release.

The partitions of a backup may end at different moments. --until complete restores the
latest state that is consistent across them, and --until end all that the backup has. If
the two differ, the command says what each loses. The default is complete.

--until with a time cuts by the times of the transactions. If a server's clock was wrong,
--clock backup cuts at the backup's last recovery point up to that time.

If a void record of the backup lies after the cut, and its transaction does not, the
command appends that record again. To find those, it reads all that follows the cut.

--adopt copies only what is not in the backup's packs, so it is quick for a log of any
size. The new log reads the rest from the backup, so keep that until waltz cluster
retention or waltz dev succeeds with --drop-earlier. Neither the command nor the new log
ever writes to it.

--allow-holes restores a damaged backup with all its sound packs. Readers of the new log
stop at each hole. The log reads what precedes a hole from the backup, as with --adopt.

The command first loads the backup's keys of personal data: into --keys-db, or else into
$WALTZ_KEYS_DB unless their table has survived there. If the backup has keys, it needs one
of the two. It overwrites no key and no erasure. With only --from and --keys-db, it loads
only the keys. If the backup has several tables of keys, repeat the flag as
--keys-db SERVICE=ADDRESS.

The output names the settings of the old log that you must set again.

If the command is stopped, run it again: it continues where it stopped. Until it has
finished, nobody can use the new log.

` + destinationHelp,
		Example: `  waltz restore --from /var/backups/waltz --dir /var/lib/ledger
  waltz restore --from /var/backups/waltz --until 2026-01-31T12:00:00Z --dir /tmp/yesterday
  waltz restore --from /mnt/archive/ledger --adopt --dir /var/lib/ledger
  waltz restore --from /var/backups/waltz --move-from file:///var/lib/ledger --into postgres://app@db/app
  waltz restore --from s3://backups/ledger --zk 10.0.0.1:2181 --storage s1=10.0.0.1:7272 --storage s2=10.0.0.2:7272 --storage s3=10.0.0.3:7272`,
		Args: cobra.NoArgs,
	})
	f := cmd.Flags()
	f.StringVar(&flags.options.From, "from", "", "the backup: a folder or s3://BUCKET/PREFIX")
	f.StringVar(&flags.until, "until", "", `where to cut the partitions: "complete", "end", or a time such as 2026-01-31T12:00:00Z (default: complete)`)
	f.StringVar(&flags.clock, "clock", "log", `whose clock a time in --until refers to: "log" or "backup"`)
	f.BoolVar(&flags.options.AcceptLoss, "accept-data-loss", false, "if the backup is damaged, end each partition before its first lost transaction")
	f.BoolVar(&flags.options.AllowHoles, "allow-holes", false, "if the backup is damaged, keep what precedes and what follows the lost transactions")
	f.BoolVar(&flags.options.Adopt, "adopt", false, "leave the packed transactions in the backup, and let the new log read them there")
	f.StringArrayVar(&flags.options.Earlier, "earlier", nil, "the new address of an earlier backup that this one needs; repeat the flag for each that has moved")
	f.StringVar(&flags.dir, "dir", "", "folder of the new embedded log")
	f.StringVar(&flags.into, "into", "", "address of the new log in PostgreSQL: postgres://user@host/database")
	f.StringVar(&flags.moveFrom, "move-from", "", "address of the backup's log, which is sealed: fail unless all of it is restored")
	metadataFlags(cmd, "where to keep the new cluster's metadata")
	f.StringArrayVar(&flags.storages, "storage", nil, "a storage node of the new cluster, name=host:port/group; repeat the flag for each storage node")
	f.IntVar(&flags.replicas, "replicas", 0, "number of replicas of each partition (default: 3, or fewer if there are fewer storage nodes)")
	f.StringVar(&flags.name, "name", "", "name of the new log, shown to people (default: that of the old one)")
	f.StringArrayVar(&flags.keysDBs, "keys-db", nil, `database for the keys of personal data: sqlite://, postgres:// or mysql://; for several tables of keys, repeat it as SERVICE=ADDRESS; "none" loads no keys (default: $WALTZ_KEYS_DB)`)
	tlsFlags(cmd)
	need(cmd, "from")
	return cmd
}

const effectsAdvice = `If services with effects use this log: providers may have done tasks that are open again.
All reactions are held until you have checked that: see waltz resume --help.
` + reaction.ReceiverWarning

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

	Lost    restore.PerPartition `json:"lost"` // in the backup, but not restored
	Choices restore.Choices      `json:"choices"`

	LocalStarts []txn.ID `json:"local_starts"` // the first transaction of each partition that storage nodes have
	Adopted     []string `json:"adopted"`      // the backups from which the log reads those before

	Holes   hole.List `json:"holes,omitempty"` // they count as lost
	Moved   bool      `json:"moved"`
	Dropped sentences `json:"dropped_settings,omitzero"`
}

func (flags *restoreFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	began := time.Now()
	// Without a flag that concerns the new log, only the keys are wanted.
	if cmd.given("keys-db") && !slices.ContainsFunc([]string{"dir", "into", "storage", "zk", "metadata", "until", "move-from"}, cmd.given) {
		loaded, err := flags.loadKeys(ctx, cmd, flags.keysDBs)
		if err != nil {
			return err
		}
		return printObject(cmd, loaded)
	}

	into, err := flags.restorePlace(ctx, cmd)
	if err != nil {
		return err
	}
	plan, err := flags.planRestore(ctx, cmd)
	if err != nil {
		return err
	}
	if cmd.given("move-from") {
		if err := flags.planMove(ctx, cmd, plan); err != nil {
			return fmt.Errorf("nothing was restored: %w", err)
		}
	}
	if err := flags.restoreKeys(ctx, cmd); err != nil {
		return err
	}
	o := plan.Options
	var done atomic.Int64
	o.Progress = done.Store
	all, _ := o.Backup.Size()
	stop := progress(ctx, cmd.stderr, func() string {
		return fmt.Sprintf("%d of the backup's %d transactions are restored", done.Load(), all)
	})
	r, err := into(o)
	stop()
	if err != nil {
		return plan.Advise(err)
	}
	out := restoredLog{
		ClusterKey: r.Cluster.Key, ClusterName: r.Cluster.Name, RestoredFrom: r.From.Key, Partitions: r.Cluster.Partitions, Cuts: r.From.Cuts,
		BytesCopied: r.Bytes, Seconds: time.Since(began).Seconds(),
		Lost: plan.Lost(r.From.Cuts, r.Retention.Holes), Holes: r.Retention.Holes,
		Choices: plan.Choices, LocalStarts: r.Starts, Adopted: []string{}, Moved: r.From.Moved,
		Dropped: r.Dropped(&o.Backup.Manifest),
	}
	if len(flags.storages) > 0 { // no client can see them, so the backup does not know whether there were any
		out.Dropped = append(out.Dropped, "preferred servers, if the old log had any: see waltz cluster prefer --help")
	}
	if plan.Complete != 0 {
		out.CompleteUntil.at = new(plan.Complete.Time())
	}
	for p, first := range o.Backup.First() {
		out.Transactions += out.Holes.Outside(hole.Of(txn.Partition(p), first, r.From.Cuts[p])).Count()
	}
	for _, e := range r.Retention.Earlier {
		out.Adopted = append(out.Adopted, e.Address)
		warnf(cmd, "keep %s: the log reads its older transactions there, until --drop-earlier succeeds", e.Address)
	}
	if o.Adopt != nil || len(out.Adopted) > 0 || out.Moved && o.Backup.Retention != nil && !r.Retention.Discard {
		warnf(cmd, "the log has no retention and no archive of its own yet: set both, with a new destination as the archive")
	}
	if !cmd.wantsJSON() && !out.Moved {
		defer fmt.Fprintln(cmd.stderr, effectsAdvice)
	}
	return printObject(cmd, out)
}

// planMove compares the plan with the old log.
func (flags *restoreFlags) planMove(ctx context.Context, cmd *invocation, plan *restore.Plan) error {
	const answerMax = time.Minute
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	old, err := dialLog(ctx, cmd, flags.moveFrom, "")
	if err != nil {
		return fmt.Errorf("--move-from: %w", err)
	}
	return errors.Join(plan.MoveFrom(ctx, old), old.Close())
}

// restorePlace checks the flags that say where the new log is, and returns the function that restores it.
func (flags *restoreFlags) restorePlace(ctx context.Context, cmd *invocation) (func(restore.Options) (restore.Result, error), error) {
	name := func(o restore.Options) string {
		if cmd.given("name") {
			return flags.name
		}
		return o.Backup.Name
	}
	dir := flags.dir
	cluster := metadataAddress(cmd) != "" || cmd.given("storage") || cmd.given("replicas")
	switch {
	case flags.into != "" && dir == "" && !cluster:
		if !pgaddress.IsURL(flags.into) {
			return nil, usagef("--into: want postgres://user@host/database; a folder needs --dir, and a cluster --storage")
		}
		return func(o restore.Options) (restore.Result, error) {
			return restorePostgreSQL(ctx, cmd, flags.into, name(o), o)
		}, nil
	case flags.into != "" || (dir != "") == cluster:
		return nil, usagef("%s needs either --dir, or --into, or --storage with --zk or --metadata; see %[1]s --help", cmd.path)
	case dir != "":
		dir, err := filepath.Abs(dir)
		return func(o restore.Options) (restore.Result, error) { return restoreFolder(ctx, cmd, dir, name(o), o) }, err
	}
	if err := needMetadata(cmd); err != nil {
		return nil, err
	}
	f, err := flags.restoreFounding()
	return func(o restore.Options) (restore.Result, error) {
		f.Name = name(o)
		return restoreCluster(ctx, cmd, f, o)
	}, err
}

// restoreFounding returns the cluster that --storage and --replicas describe, with one partition.
func (flags *restoreFlags) restoreFounding() (f admin.Founding, err error) {
	f.Replicas = flags.replicas
	if f.Storages, err = parseStorages(flags.storages); err != nil {
		return f, err
	}
	f.Partitions = 1
	if err := f.Check(); err != nil {
		return f, usagef("%w", err)
	}
	return f, nil
}

func (flags *restoreFlags) parseUntil(cmd *invocation) (u restore.Until, err error) {
	if flags.until == restore.UntilComplete || flags.until == restore.UntilEnd {
		u.Name = flags.until
	} else if cmd.given("until") {
		// A duration would mean another time when the command is started again.
		t, err := time.Parse(time.RFC3339Nano, flags.until)
		if err != nil || t.Unix() <= 0 {
			return u, usagef(`--until %q: want a time after 1970 with its zone, as in 2026-01-31T12:00:00Z, or "complete", or "end"`, flags.until)
		}
		u.Time = txn.TimestampOf(t)
	}
	u.BackupClock = flags.clock == "backup"
	switch {
	case flags.clock != "log" && !u.BackupClock:
		return u, usagef(`--clock %q: want "log" or "backup"`, flags.clock)
	case u.BackupClock && u.Time == 0:
		return u, usagef("--clock backup needs a time in --until")
	}
	return u, nil
}

// planRestore decides what is restored, and prints the warnings.
func (flags *restoreFlags) planRestore(ctx context.Context, cmd *invocation) (_ *restore.Plan, err error) {
	r := flags.options
	r.Open = s3.Open
	if r.Until, err = flags.parseUntil(cmd); err != nil {
		return nil, err
	}
	if cmd.given("move-from") {
		if r.Until.Time != 0 || r.AcceptLoss || r.AllowHoles {
			return nil, usagef("--move-from restores the whole log: omit --until, --accept-data-loss and --allow-holes")
		}
		r.Until.Name = restore.UntilEnd
	}
	show, stop := statusLine(ctx, cmd.stderr, "")
	r.Status = show
	plan, err := restore.NewPlan(ctx, r)
	stop()
	warn(cmd, plan.Warnings...)
	return plan, plan.Advise(err)
}
