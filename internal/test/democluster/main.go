// Command democluster is make demo-cluster. It runs the ledger on a cluster, with its tables in
// PostgreSQL and in MariaDB, and with sinks. The two ledgers race for an overdraft, which the log
// prevents, and then for a hold and a reversal. Under load, it kills an applier and a server. Then it shows that all tables agree with the log.
//
// It runs in the root of the repository, where it finds the sink files. All processes listen on
// free ports of 127.0.0.1, and keep their data in temporary folders. The command ends the
// processes and removes the folders, also after a failure or Ctrl-C. The exit code is 0 only if
// every check has passed.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
)

// stepMax limits each step of the demo. It is enough for a busy machine.
const stepMax = 2 * time.Minute

const nextSteps = `Write your own transaction context and handler:   docs/contexts/tutorial.md
Build tables from a YAML file, without Go:        docs/sinks/tutorial.md
Start a cluster that keeps running:               make cluster
`

func main() {
	bin := flag.String("bin", "bin", "folder with the programs waltz and ledger")
	flag.Parse()

	// The demo must also clean up if the reader of its output has ended.
	signal.Ignore(syscall.SIGPIPE)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()

	if err := run(ctx, *bin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "demo-cluster:", err)
		os.Exit(1) //nolint:forbidigo // it is a main function
	}
}

func run(ctx context.Context, bin string, out io.Writer) error {
	if err := forgetSettings(); err != nil {
		return err
	}
	d, err := newDemo(bin, out)
	if err != nil {
		return err
	}

	err = d.play(ctx)
	if ctx.Err() != nil {
		err = errors.New("interrupted")
	} else if err != nil {
		d.showLogs()
	}

	d.chapter("Cleaning up", "")
	if err := errors.Join(err, d.close()); err != nil {
		return err
	}
	d.say("All processes have ended, and their folders are removed. Every check has passed.")

	d.chapter("Next", "")
	fmt.Fprint(out, nextSteps)
	return nil
}

// play runs the steps of the demo, until one fails.
func (d *demo) play(ctx context.Context) error {
	steps := []func(context.Context) error{
		d.startLog, d.startDatabases, d.startLedgers, d.startSinks,
		d.raceForOverdraft, d.payByCard, d.returnTransfer, d.runCalmly, d.loseApplier, d.loseServer,
		d.showConflicts, d.showMarks, d.showReports, d.audit, d.showStatus,
	}
	for _, step := range steps {
		if err := ctx.Err(); err != nil {
			return err
		}

		ctx, cancel := context.WithTimeoutCause(ctx, stepMax, fmt.Errorf("not within %s", stepMax))
		err := step(ctx)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

// forgetSettings removes the user's settings of Waltz from the environment. They would reach every
// process of the demo, and a variable such as WALTZ_LOG may lead to a real installation.
func forgetSettings() error {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if !strings.HasPrefix(name, "WALTZ_") {
			continue
		}
		if err := os.Unsetenv(name); err != nil {
			return err
		}
	}
	return nil
}
