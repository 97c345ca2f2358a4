package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/backup/keys"
	"github.com/waltz-log/waltz/internal/backup/writerlock"
	dbidentity "github.com/waltz-log/waltz/internal/pglog/identity"
	"github.com/waltz-log/waltz/internal/pglog/logdb"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/text/bytesize"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

type backupRunFlags struct {
	options          backup.Options
	to               string
	keysDBs          []string
	checkRate        string
	verificationFile string
}

func newBackupRun(flags *backupRunFlags) *command {
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "run",
		Short: "Copy the new transactions of a running log to a backup",
		Long: `Copy the new transactions of a running log to a backup: all that were acknowledged before
the command began. An empty destination gets a new backup. With --follow, continue until
the process is stopped, also through failovers and outages of the destination.

You can stop or kill the process at any time, and start it again. It only reads the log.
A destination belongs to one log. Another log is refused, and so is one that has lost
transactions that are in the backup.

If the log has personal data, the backup copies its wrapped keys, too. If it can't, it
still copies the log, and the exit code is 1. With --keys-db, the transactions instead
wait until those databases answer.

Without --packs=false, the transactions are also put into large packs for each partition,
which replace the incremental objects. The backup is then checked in the background, and
repaired from the log. A backup that has packs keeps them, and that of a log with an
archive always has packs. If damage is known and can't be repaired, the exit code is 1.

` + destinationHelp,
		Example: `  waltz backup run --log waltz://127.0.0.1:7171 --to /var/backups/waltz
  waltz backup run --log zk://10.0.0.1:2181/waltz --to s3://backups/waltz --follow
  waltz backup run --log waltz://127.0.0.1:7171 --to /var/backups/waltz --follow --prune-after 24h`,
		Args: cobra.NoArgs,
	})
	logFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.to, "to", "", "where the backup is: a folder or s3://BUCKET/PREFIX")
	f.BoolVar(&flags.options.Follow, "follow", false, "keep copying new transactions until the process is stopped")
	f.DurationVar(&flags.options.Interval, "interval", time.Second, "with --follow, the longest time between two copies; each makes an object if there are new transactions")
	f.BoolVar(&flags.options.Packs, "packs", true, "keep the transactions in large packs for each partition; a backup that has packs keeps them")
	f.DurationVar(&flags.options.PackAge, "pack-age", backup.DefaultPackAge, "with packs, the time after which all partitions are packed, however little they have")
	f.DurationVar(&flags.options.PruneAfter, "prune-after", 0, "with packs, delete incremental objects this long after they were packed, as waltz backup prune does (default: never)")
	f.BoolVar(&flags.options.Check, "repair", false, "with packs, check the whole backup now, and repair it")
	f.DurationVar(&flags.options.CheckEvery, "check-every", backup.DefaultCheckEvery, "with packs and --follow, the time from the start of one check to that of the next; for S3, the default is 720h")
	f.StringVar(&flags.checkRate, "check-rate", "8MiB", "with packs and --follow, the most that a check reads in a second")
	f.StringVar(&flags.verificationFile, "verification-file", "", "file in which waltz backup verify records its result; the metrics then show it (default: none)")
	keysSourceFlag(cmd, &flags.keysDBs)
	need(cmd, "to")
	config.Check(f.Lookup("to"), orEmpty(checkDestination))
	config.Check(f.Lookup("check-rate"), func(text string) error {
		if n, err := bytesize.Parse(text); err != nil || n < checkRateMin {
			return errors.New("want a size of 64KiB or more, such as 8MiB")
		}
		return nil
	})
	daemonFlags(cmd)
	return cmd
}

// intervalMin keeps a mistyped unit from flooding the log and the destination.
const intervalMin = 10 * time.Millisecond

// checkRateMin keeps a forgotten unit from stopping the check.
const checkRateMin = 64 << 10

func (flags *backupRunFlags) backupOptions(ctx context.Context, cmd *invocation) (o backup.Options, err error) {
	o = flags.options
	o.Timeout = cmd.timeout
	o.CheckBytesPerSecond, _ = bytesize.Parse(flags.checkRate)
	switch {
	case o.PackAge < time.Second:
		return o, usagef("--pack-age %s: want 1s or more", o.PackAge)
	case o.CheckEvery < time.Second:
		return o, usagef("--check-every %s: want 1s or more", o.CheckEvery)
	case o.PruneAfter < 0:
		return o, usagef("--prune-after %s: want more than 0, or 0 for never", o.PruneAfter)
	case o.Interval < intervalMin:
		return o, usagef("--interval %s: want %s or more", o.Interval, intervalMin)
	case o.Timeout <= 0:
		return o, usagef("--timeout %s: want more than 0", o.Timeout)
	case o.Follow && strings.HasPrefix(strings.ToLower(cmd.log), "file:") && !isSharedFolder(ctx, cmd.log):
		return o, usagef("--follow would keep the log's folder locked, so that nothing could append to it. %s", reachEmbedded)
	}
	if !cmd.given("check-every") {
		o.CheckEvery = 0
	}
	o.Monitor = backup.NewMonitor()
	o.Logger = cmd.logger
	return o, nil
}

const reachEmbedded = "To back up the log of a running service, let the service use package app, and run this command as the same user. Or add ?listen=127.0.0.1:7171 to the service's address of the log, and use --log waltz://127.0.0.1:7171"

func (flags *backupRunFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	o, err := flags.backupOptions(ctx, cmd)
	if err != nil {
		return err
	}
	store, err := openDestination("to", flags.to)
	if err != nil {
		return err
	}
	source, err := keysSource(cmd, flags.keysDBs, cmd.log)
	if err != nil {
		return err
	}
	keysCopier := keys.Attach(&o, source)
	defer keysCopier.Close()

	metrics := o.Monitor.Collectors()
	if file := flags.verificationFile; file != "" {
		metrics = append(metrics, verificationMetrics(file, store))
	}
	addr, stop, err := serveMetrics(ctx, cmd, func() error {
		s := o.Monitor.Status()
		return errors.Join(s.Trouble, s.JobTrouble)
	}, metrics...)
	if err != nil {
		return err
	}
	defer stop()
	if addr != "" {
		o.Logger.Info("serving metrics", "address", addr)
	}
	var result backup.Result
	err = onLog(ctx, cmd, func(c *waltz.Client) (err error) {
		if !o.Follow {
			defer progress(ctx, cmd.stderr, func() string { return backupProgress(o.Monitor.Status()) })()
		}
		result, err = runAsWriter(ctx, cmd, c, store, o)
		return err
	})
	_, locked := errors.AsType[*embedded.LockedError](err)
	damage, damaged := errors.AsType[*backup.DamageError](err)
	stopped := ctx.Err() != nil
	switch {
	case locked:
		return fmt.Errorf("%w. %s", err, reachEmbedded)
	case damaged:
		return fmt.Errorf("%w. %s", err, unrepairedRemedy(damage, result.Packs))
	case errors.Is(err, backup.ErrNoPacks):
		return fmt.Errorf("%w. Add --packs", err)
	case stopped && errors.Is(err, context.Canceled) && !o.Follow:
		return errors.New("stopped before the backup was complete: the same command goes on from here")
	case stopped && o.Follow && result.ClusterKey == "":
		return nil // it was still connecting
	case err != nil:
		return err
	}
	warn(cmd, result.ClockWarnings(time.Now())...)
	if err := printObject(cmd, newBackupResult(store, &result)); err != nil {
		return err
	}
	if err := keysCopier.Err(); err != nil {
		return fmt.Errorf("the log is copied, but a restore would lose personal data: %w", err)
	}
	return nil
}

// runAsWriter runs a backup, unless the log is a copy of the one that writes it.
func runAsWriter(ctx context.Context, cmd *invocation, c *waltz.Client, store backup.Store, o backup.Options) (result backup.Result, err error) {
	if !pgaddress.IsURL(cmd.log) {
		if err := writerlock.CheckClient(ctx, store, c); err != nil {
			return result, err
		}
		return backup.Run(ctx, c, store, o)
	}
	err = onLogDatabase(ctx, cmd, func(_ *logdb.DB, m metadata.Store) error {
		lock := &writerlock.DatabaseLock{Identity: dbidentity.Of(c), Metadata: m}
		err := lock.Acquire(ctx, store, func() error { return backup.Fits(ctx, c, store) })
		if err == nil {
			result, err = writerlock.Run(ctx, lock, c, store, o, func() {})
		}
		return err
	})
	return result, err
}

func backupProgress(s backup.Status) string {
	text := fmt.Sprintf("%d of %d transactions are in the backup", s.Stored, s.Known)
	if s.Packs > 0 {
		text += fmt.Sprintf(", %s written", counted(int(s.Packs), "pack"))
	}
	if s.Checked > 0 {
		text += fmt.Sprintf(", %s checked", bytesize.Show(s.Checked))
	}
	return text
}

// unrepairedRemedy says what to do about damage with which backup run ends.
func unrepairedRemedy(d *backup.DamageError, packs bool) string {
	switch {
	case d.Range != nil:
		return "It was not repaired. With --repair, this command repairs what the log still has. Otherwise put back a copy or an earlier version of the object. " +
			"If there is none, and this is the log's archive, give waltz cluster retention or waltz dev --accept-archive-loss 1 --allow-holes, which shows what is lost"
	case packs:
		return "Run this command again with --repair. If that fails, put back a copy of the object, or back the log up to a new, empty destination and keep this one"
	}
	return damageRemedy
}

type backupResult struct {
	Destination       string        `json:"destination"`
	ClusterKey        string        `json:"cluster_key"`
	Partitions        int           `json:"partitions"`
	Transactions      int64         `json:"transactions"`
	Bytes             int64         `json:"bytes"`
	AddedTransactions int64         `json:"added_transactions"`
	AddedBytes        int64         `json:"added_bytes"`
	DependsOn         earlierBackup `json:"depends_on"`
	CompleteUntil     backupTime    `json:"complete_until"`
}

func newBackupResult(store backup.Store, r *backup.Result) backupResult {
	records, bytes := r.Size()
	return backupResult{
		Destination: store.String(), ClusterKey: r.ClusterKey, Partitions: r.Partitions, Transactions: records, Bytes: bytes,
		AddedTransactions: r.Added.Records, AddedBytes: r.Added.Bytes, CompleteUntil: completeUntil(&r.State),
		DependsOn: earlierBackup{r.Needs},
	}
}
