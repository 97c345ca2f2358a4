package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/lab/torture"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

type tortureFlags struct {
	options torture.Options
	faults  []string
}

func newTorture() *command {
	var flags tortureFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "torture",
		Short: "Break a cluster on this machine again and again, and check every guarantee",
		Long: `Break a cluster on this machine again and again, and check every guarantee.

The command starts ZooKeeper, storage nodes, servers and clients as processes. Clients
append transactions with locks, and apply the log to views of their own. Meanwhile, these
faults happen at random:

` + torture.Explain() + `
If the cluster does not become healthy by itself, the command runs what waltz cluster
status prints, as an operator would.

Afterwards it checks that every acknowledged transaction is there once, that locks and
real time hold over the whole history, that all replicas have the same bytes, and that
every consumer and every view has exactly what is in the log. With --retention, it also
restores the archive, and compares that log.

The run ends when --transactions are committed and each fault has hit --hits times. The
summary counts each fault that really hit something. The exit code is 1 if a promise was
broken, if a fault that was wanted has never hit, or if the cluster did not become
healthy again. Then the folder of the run stays. It has the logs of all processes, and
torture.log with every fault.

The seed decides the order of the faults, their targets and their times. The command
touches only the folder and the processes that it has made. It needs Linux, and
ZooKeeper's Java archive in /usr/share/java; in a copy of the project,
make install-deps installs it.

With --log postgres://..., it needs no cluster and no ZooKeeper. It makes a log in a
new schema of that database, and each client has a server. The faults are kill-server,
kill-client, pause-server, cut, delay and half-open. They hit only the clients and their
connections, but the load is heavy. The schema is dropped if the run passes. Otherwise the
summary names it. WALTZ_LOG is ignored.`,
		Example: `  waltz torture
  waltz torture --seed 7 --duration 1m --hits 1
  waltz torture --retention 8MiB
  waltz torture --log postgres://app@db/scratch --clients 3
  waltz torture --faults kill-server,kill-storage,cut --transactions 50000 --partitions 16`,
		Args: cobra.NoArgs,
	})
	f := cmd.Flags()
	f.StringVar(&flags.options.Postgres, "log", "", "postgres://... of a database in which the run makes a log of its own (default: a cluster on this machine)")
	f.Int64Var(&flags.options.Transactions, "transactions", 1_000_000, "number of transactions that must be committed")
	f.IntVar(&flags.options.Hits, "hits", 10, "how often each fault must hit")
	f.DurationVar(&flags.options.Duration, "duration", 0, "end the faults after this time, whatever is done (default: no limit)")
	f.IntVar(&flags.options.Partitions, "partitions", 4, "partitions of the log")
	f.IntVar(&flags.options.Servers, "servers", 3, "number of servers")
	f.IntVar(&flags.options.Storages, "storages", 3, "number of storage nodes")
	f.IntVar(&flags.options.Clients, "clients", 2, "number of clients")
	f.IntVar(&flags.options.InFlight, "inflight", 64, "appends in flight of each client")
	f.Uint64Var(&flags.options.Locks, "locks", 1000, "number of different locks in each partition; with fewer, there are more conflicts")
	f.StringVar(&flags.options.Retention, "retention", "", "keep only this size or age on the storage nodes, and the rest in an archive (default: everything)")
	f.Uint64Var(&flags.options.Seed, "seed", 0, "seed of the faults (default: at random)")
	f.StringSliceVar(&flags.faults, "faults", nil, "faults to make, "+string(torture.KillServer)+",... (default: all that this machine allows)")
	f.StringVar(&flags.options.Dir, "dir", "", "new folder for the run; it is kept (default: a temporary one, kept only after a failure)")
	f.StringP("output", "o", "json", "format of the summary: json or table")
	cmd.add(newTortureClient(), newTortureGuard())
	return cmd
}

func (flags *tortureFlags) run(ctx context.Context, cmd *invocation, _ []string) (err error) {
	o := flags.options
	if runtime.GOOS != "linux" {
		return fmt.Errorf("waltz torture needs Linux, and this system is %s: run it in a Linux container or virtual machine", runtime.GOOS)
	}
	if o.Waltz, err = os.Executable(); err != nil {
		return err
	}
	if o.Postgres != "" && slices.ContainsFunc([]string{"servers", "storages", "retention"}, cmd.given) {
		return usagef("--servers, --storages and --retention are for a cluster: remove them, or --log")
	}
	for _, name := range flags.faults {
		o.Faults = append(o.Faults, torture.Fault(name))
	}
	if !cmd.given("faults") {
		o.Faults, o.Optional = torture.Faults(), torture.Faults()
	}
	if !cmd.given("seed") {
		o.Seed = rand.Uint64N(1 << 32)
	}
	t, err := torture.New(o)
	if err != nil {
		return usagef("%w", err)
	}
	if o.Postgres == "" && slices.Contains(o.Faults, torture.FullDisk) {
		if err := ownMounts(); err != nil {
			return err
		}
	}
	stop := progress(ctx, cmd.stderr, t.Status)
	s, err := t.Run(ctx)
	stop()
	if printed := printObject(cmd, s); err != nil || printed != nil {
		return fmt.Errorf("%w; the folder of the run is %s", errors.Join(err, printed), s.Dir)
	}
	if !s.Passed {
		return fmt.Errorf("%s; the folder of the run is %s", counted(len(s.Broken), "broken promise"), s.Dir)
	}
	return nil
}

const inOwnMounts = "WALTZ_TORTURE_MOUNTS"

// ownMounts starts this process again, with mounts that no other process sees, so that it may mount a
// small file system. They vanish with the last process of the run. If the machine does not allow it,
// ownMounts returns, and the mount will fail and say why.
func ownMounts() error {
	if os.Getenv(inOwnMounts) != "" {
		return nil
	}
	args := []string{"unshare", "--mount", "--propagation", "private"}
	if os.Geteuid() != 0 {
		args = append(args, "--map-root-user")
	}
	program, err := exec.LookPath(args[0])
	if err != nil || exec.Command(program, append(args[1:], "true")...).Run() != nil {
		return nil //nolint:nilerr // see above
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return syscall.Exec(program, slices.Concat(args, []string{self}, os.Args[1:]), append(os.Environ(), inOwnMounts+"=1"))
}

func newTortureGuard() *command {
	return newCommand(runTortureGuard, &cobra.Command{
		Use:     "guard DIR",
		Short:   "Stop the cluster of waltz torture when stdin ends",
		Example: "  waltz torture guard /var/tmp/torture",
		Args:    cobra.ExactArgs(1),
		Hidden:  true,
	})
}

func runTortureGuard(_ context.Context, cmd *invocation, args []string) error {
	if !filepath.IsAbs(args[0]) {
		return usagef("%s: want the folder of a run", safeurl.Show(args[0]))
	}
	return torture.Guard(args[0], cmd.stdin)
}

func newTortureClient() *command {
	return newCommand(runTortureClient, &cobra.Command{
		Use:     "client JOB",
		Short:   "Run a client of waltz torture until stdin ends",
		Example: `  waltz torture client '{"name":"c","log":"waltz://127.0.0.1:7171","record":"c.recording","view":"c.db","goroutines":1,"locks":10}'`,
		Args:    cobra.ExactArgs(1),
		Hidden:  true,
	})
}

func runTortureClient(ctx context.Context, cmd *invocation, args []string) error {
	var j torture.Job
	if err := json.NewDecoder(strings.NewReader(args[0])).Decode(&j); err != nil {
		return usagef("the job is not valid: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // stdin ends when the run wants it, or when the run's own process has ended
		_, _ = io.Copy(io.Discard, cmd.stdin)
		cancel()
	}()
	return torture.Client(ctx, j, cmd.stdout, cmd.logger)
}
