package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/cmd/waltz/internal/sinkrun"
	"github.com/waltz-log/waltz/internal/schemes"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

func newSinkRun() *command {
	var flags httpFlags
	cmd := newCommand(flags.runSinkRun, &cobra.Command{
		Use:   "run FILE|FOLDER...",
		Short: "Keep the tables of sinks up to date",
		Long: `Keep the tables of sinks up to date, until the process is stopped. The tables are
created if they don't exist. For a folder, all its .yaml files are run. A sink waits for a
log or a database that is down, and the other sinks continue meanwhile.

You can stop or kill the process at any time, and start it again: the tables stay exact.
Any number of processes may run the same file. A process with other rules and the same
version is refused. After waltz sink rebuild --replace, it reads its file again, and
continues with the new tables. One process can run several versions of a sink, or a sink
for several databases. Then their metrics also have the labels version and db.

A file is refused if WALTZ_LOG, WALTZ_DB or WALTZ_POSTGRES has another address than the
file.

For a file with source.postgres, it also copies the tables that the SELECTs read, and
follows their changes. If the source is not set up for that, it prints the SQL for an
administrator and exits. The source keeps a replication slot until you run waltz source
remove.

With --http-listen, it serves the reports of these sinks at /v1/reports, as waltz gateway
does, and nothing else. Without --policy, it listens only on a loopback address.`,
		Example: `  waltz sink run balances.yaml
  waltz sink run balances.yaml --http-listen 127.0.0.1:7180
  waltz sink run reports/ --metrics-listen 127.0.0.1:9090`,
		Args: cobra.MinimumNArgs(1),
	})
	sinkFlags(cmd, true)
	postgresFlag(cmd)
	partitionSetFlag(cmd)
	processFlags(cmd)
	flags.addSinkHTTPFlags(cmd)
	cmd.Flag("log").Usage = "address of the log (default: $WALTZ_LOG, or the one in the file)"
	cmd.Flag("db").Usage = "address of the database: sqlite://file, postgres://... or mysql://... (default: $WALTZ_DB, or the one in the file)"
	cmd.served = new(schemes.Served)
	return cmd
}

// sinkFiles returns the files, and those in the folders.
func sinkFiles(args []string) ([]string, error) {
	var files []string
	for _, arg := range args {
		if err := checkSinkFile(arg); err != nil {
			return nil, err
		}
		info, err := os.Stat(arg)
		if err != nil {
			return nil, err
		}
		if !info.IsDir() {
			files = append(files, arg)
			continue
		}
		in, err := fs.Glob(os.DirFS(arg), "*.yaml") // the folder's name is no pattern
		if err != nil || len(in) == 0 {
			return nil, errors.Join(err, fmt.Errorf("%s has no .yaml files", arg))
		}
		for _, name := range in {
			files = append(files, filepath.Join(arg, name))
		}
	}
	return files, nil
}

func (flags *httpFlags) runSinkRun(ctx context.Context, cmd *invocation, args []string) error {
	files, err := sinkFiles(args)
	if err != nil {
		return err
	}
	running, err := sinkrun.Load(files, func(file string) (*sinks.Sink, error) { return loadSink(cmd, file) })
	if err != nil {
		return err
	}
	web, err := flags.listenForSinks(ctx, cmd, running.Sinks(), files)
	if err != nil {
		return err
	}
	defer web.close()
	l, err := listenMetrics(ctx, cmd)
	if err != nil {
		return err
	}
	if l != nil {
		mux := pages(running.Healthy, append(web.sinkCollectors(), running.Collector(), cmd.served)...)
		mux.Handle("/readyz", probe(running.Ready))
		defer serveHTTP(cmd, l, mux)()
	}
	connect := func(ctx context.Context, all ...*sinks.Sink) (*waltz.Client, error) {
		return dialToRun(ctx, cmd, all...)
	}
	run := func(ctx context.Context) error {
		err := running.Run(ctx, connect, cmd.logger)
		if sinkrun.StoppedBy(ctx, err) {
			return nil // it was stopped while it was still connecting
		}
		return err
	}
	if web == nil {
		return run(ctx)
	}
	return web.serveSinks(ctx, cmd, running, run)
}
