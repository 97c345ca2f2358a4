package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/archive/objectstore/s3"
	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/text/fileurl"
)

type devFlags struct {
	retentionFlags
	httpFlags
	limitFlags
	options embedded.Options
	keysDBs []string
}

func newDev() *command {
	var flags devFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "dev",
		Short: "Serve a whole log from one process and one folder",
		Long: `Serve a whole log from one process and one folder. The log is durable, and survives
kill -9. When it is ready, the command prints one line on stdout, with its address.

With --http-listen, it also serves the log as HTTP and JSON, and a console for a browser,
as waltz gateway does. A second line on stdout has the URL.

With --run-sinks, it runs the sink files of a folder on this log, and reloads each one
that you save. Changed rules build new tables, as waltz sink rebuild --replace does. A
file with a mistake is reported on stderr, and its last good version keeps running.

With --retention and --archive, the folder keeps only the end of the log. The process
writes a backup to the archive, and reads older transactions from it. Both are stored, so
later starts need neither flag. WITHOUT --archive, --retention DELETES older transactions.
That is only possible for a new log, and services refuse such a log.

` + archiveHelp + `

Damage can keep partitions closed. The line on stdout names them, and the others are
served. Restore a backup to a new folder. If there is none, --accept-data-loss opens the
partitions with what can still be read, and the process logs what is lost.

SIGTERM and SIGINT stop the process. It answers the requests that it has accepted, and
ends with exit code 0. If the disk fails, it ends with 1. Then check the disk, and start
the process again.`,
		Example: `  waltz dev --dir /var/tmp/waltz --listen 127.0.0.1:7171 --partitions 4
  waltz dev --dir /var/tmp/waltz --http-listen 127.0.0.1:7180
  waltz dev --dir /var/tmp/waltz --http-listen 127.0.0.1:7180 --run-sinks reports/
  waltz dev --dir /var/tmp/waltz --retention 256MiB --archive /mnt/archive/waltz
  waltz dev --dir /var/tmp/waltz --metrics-listen 127.0.0.1:7172`,
		Args: cobra.NoArgs,
	})
	f := cmd.Flags()
	f.StringVar(&flags.options.Dir, "dir", "", "folder of the log; it is created if it does not exist")
	f.IntVar(&flags.options.Partitions, "partitions", 0, "number of partitions of a new log, by default 1; an existing log must have this number")
	f.BoolVar(&flags.options.AcceptLoss, "accept-data-loss", false, "open partitions that damage keeps closed, without the transactions that can't be read")
	f.StringVar(&flags.runSinks, "run-sinks", "", "folder of sink files, or one file, to run and to reload on save; those without a target use --db (default: none)")
	flags.addRetentionFlags(cmd, "the stored one, or none")
	flags.addEarlierFlags(cmd)
	f.DurationVar(&flags.options.PruneAfter, "prune-after", 24*time.Hour, "delete the archive's incremental objects this long after they were packed; 0 means never")
	keysSourceFlag(cmd, &flags.keysDBs)
	listenFlags(cmd, "127.0.0.1:7171")
	flags.addLimitFlags(cmd)
	flags.addHTTPFlags(cmd, "")
	need(cmd, "dir")
	return cmd
}

// ready is what dev prints.
type ready struct {
	Address    string           `json:"address"`
	Partitions int              `json:"partitions"`
	ClusterKey string           `json:"cluster_key"`
	Dir        string           `json:"dir"`
	Metrics    string           `json:"metrics,omitempty"`
	URL        string           `json:"url,omitempty"`                // of --http-listen
	Damaged    []int            `json:"damaged_partitions,omitempty"` // partitions that stay closed
	Retention  *admin.Retention `json:"retention,omitempty"`
}

func (flags *devFlags) run(ctx context.Context, cmd *invocation, _ []string) (err error) {
	o, err := flags.devOptions(cmd)
	if err != nil {
		return err
	}
	if o.AcceptArchiveLoss > 0 {
		if o.OnArchiveLoss, err = flags.lossReview(ctx, cmd); err != nil {
			return err
		}
	}
	id, err := identity(cmd)
	if err != nil {
		return err
	}
	folder, err := flags.openDevSinks(cmd)
	if err != nil {
		return err
	}
	web, err := flags.listenHTTP(ctx, cmd)
	if err != nil {
		return err
	}
	defer web.close()
	l, err := listenMetrics(ctx, cmd) // if the address is taken, no log is created; embedded.Open does the same for its own
	if err != nil {
		return err
	}
	if l != nil {
		defer l.Close()
	}
	w, err := embedded.Open(ctx, o)
	if errors.Is(err, retention.ErrInvalid) {
		err = usagef("%w", err)
	}
	if err != nil {
		return err
	}
	defer func() {
		ended := drain(ctx, cmd, w.Close)
		switch failed := w.Err(); {
		case failed == nil, errors.Is(failed, embedded.ErrClosed):
			err = errors.Join(err, ended)
		case err == nil:
			err = failed // ended is the same error
		}
	}()
	judged := health.Options{Observer: new(adminrpc.Observer), Sources: func() []health.Source { return nil }}
	if web != nil {
		judged = web.console
	}
	folder.showIn(&judged)
	c, err := dialInside(ctx, cmd, w, judged.Observer.DialOption())
	if err != nil {
		return err
	}
	collectors, stopHTTP := web.serveJudged(ctx, cmd, servedLog{c, "waltz://" + w.Addr().String()}, judged)
	defer func() { err = errors.Join(err, stopHTTP(), c.Close()) }()
	stopSinks, err := folder.start(ctx, w, o.Dir, web)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stopSinks()) }()
	metrics, stop := serveMetricsOn(cmd, l, w.Server().Healthy, slices.Concat(tlsMetrics(id), w.Collectors(), collectors)...)
	defer stop()
	r := ready{"waltz://" + w.Addr().String(), w.Cluster().Partitions, w.Cluster().Key, o.Dir, metrics, web.url(), damaged(w), admin.DescribeRetention(w.Retention())}
	if err := flags.printReady(cmd, r); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return nil
	case <-w.Done():
		return w.Err()
	case err := <-web.failed():
		return err
	}
}

// damaged returns the partitions that stay closed.
func damaged(w *embedded.Waltz) []int {
	if d := w.Damaged(); d != nil {
		return xslices.Integers[int](d.Partitions)
	}
	return nil
}

func (flags *devFlags) devOptions(cmd *invocation) (o embedded.Options, err error) {
	o = flags.options
	o.Logger = cmd.logger
	if cmd.given("partitions") {
		if err := checkPartitions(o.Partitions, 1); err != nil {
			return o, err
		}
	}
	r, err := flags.retentionRequest(cmd)
	if err != nil {
		return o, err
	}
	o.Retention = r.Limit
	o.Archive = r.Archive
	o.EarlierArchive = r.Earlier
	o.DropEarlierArchives = r.DropEarlier
	o.AcceptArchiveLoss = r.LossMax
	o.AllowHoles = r.AllowHoles
	o.Server.OpenArchive = s3.Open
	if o.PruneAfter < 0 {
		return o, usagef("--prune-after %s: want more than 0, or 0 for never", o.PruneAfter)
	}
	o.PruneAfter = cmp.Or(o.PruneAfter, -1)
	flags.setLimits(&o.Server)
	o.Listen, o.TrustNetwork = cmd.process.listen, cmd.process.trustNetwork
	o.TLS, o.Policy = cmd.tls, cmd.process.policy
	if o.TLSAllow, err = allowed(cmd); err != nil {
		return o, err
	}
	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return o, err
	}
	o.Keys, err = keysSource(cmd, flags.keysDBs, fileurl.New("file", o.Dir, ""))
	return o, err
}

func (flags *devFlags) printReady(cmd *invocation, r ready) error {
	if cmd.wantsJSON() {
		return printObject(cmd, r)
	}
	notes := ""
	if len(r.Damaged) > 0 {
		notes = fmt.Sprintf("; closed because of damage: partitions %v", r.Damaged)
	}
	if r.Retention != nil {
		notes += "; " + r.Retention.String()
	}
	text := fmt.Sprintf("serving %s: %s in %s%s\n", r.Address, counted(r.Partitions, "partition"), r.Dir, notes)
	if r.URL != "" {
		text += flags.openLine(cmd, r.URL)
	}
	_, err := fmt.Fprint(cmd.stdout, text)
	return err
}
