package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/waltz"
)

// demo owns all processes, connections and folders of one run. Only one goroutine uses it.
type demo struct {
	bin, dir string
	out      io.Writer
	began    time.Time
	cleanups []func() error

	cluster *localcluster.Cluster
	log     *waltz.Client
	ledgers []*ledger // on PostgreSQL, and on MariaDB
	sinks   *process.Child
	reports database // has the tables of the sinks
}

func newDemo(bin string, out io.Writer) (*demo, error) {
	bin, err := filepath.Abs(bin)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "waltz-demo-")
	if err != nil {
		return nil, err
	}

	d := &demo{bin: bin, dir: dir, out: out, began: time.Now()}
	d.onClose(func() error { return os.RemoveAll(dir) })
	return d, nil
}

func (d *demo) onClose(cleanup func() error) { d.cleanups = append(d.cleanups, cleanup) }

// close ends everything that the demo has started, in reverse order.
func (d *demo) close() (err error) {
	for _, cleanup := range slices.Backward(d.cleanups) {
		err = errors.Join(err, cleanup())
	}
	return err
}

// ledgerCommand returns a command of the ledger.
func (d *demo) ledgerCommand(args ...string) *exec.Cmd {
	return exec.Command(filepath.Join(d.bin, "ledger"), args...)
}

// waltzCommand returns a command of waltz, with the variables that the sink files read.
func (d *demo) waltzCommand(args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(d.bin, "waltz"), args...)
	cmd.Env = append(os.Environ(), "WALTZ_LOG="+d.cluster.Address, "REPORTS_DB="+d.reports.address)
	return cmd
}

// start starts a process, which ends with the demo at the latest. Its output goes to a file with
// this name, unless the name is empty.
func (d *demo) start(name string, cmd *exec.Cmd) (*process.Child, error) {
	o := process.Options{Detach: true, Orphan: syscall.SIGKILL}
	if name != "" {
		o.Log = filepath.Join(d.dir, name+".log")
	}
	cmd.Env = append(cmd.Environ(), "TMPDIR="+d.dir) // a killed process leaves its temporary files

	child, err := process.Start(cmd, o)
	if err != nil {
		return nil, err
	}
	d.onClose(func() error {
		child.Kill()
		return nil
	})
	return child, nil
}

// job is a process that ends by itself, and whose output the demo reads.
type job struct {
	*process.Child
	name           string
	stdout, stderr bytes.Buffer
}

func (d *demo) startJob(cmd *exec.Cmd) (j *job, err error) {
	j = &job{name: filepath.Base(cmd.Path) + " " + cmd.Args[1]}
	cmd.Stdout = &j.stdout
	cmd.Stderr = &j.stderr
	j.Child, err = d.start("", cmd)
	return j, err
}

// output waits until the job has ended. It returns the job's stdout even if the job has failed.
func (j *job) output(ctx context.Context) ([]byte, error) {
	err := j.Wait(ctx)
	if err != nil {
		j.Kill() // the buffers can be read only after the end
		err = fmt.Errorf("%s: %w: %s", j.name, err, bytes.TrimSpace(j.stderr.Bytes()))
	}
	return j.stdout.Bytes(), err
}

// output runs a command as a job, and returns its stdout.
func (d *demo) output(ctx context.Context, cmd *exec.Cmd) ([]byte, error) {
	j, err := d.startJob(cmd)
	if err != nil {
		return nil, err
	}
	return j.output(ctx)
}

// chapter prints a heading, and the explanation of what follows.
func (d *demo) chapter(title, explanation string) {
	fmt.Fprintf(d.out, "\n== %s\n", title)
	if explanation != "" {
		fmt.Fprintf(d.out, "%s\n\n", strings.TrimSpace(explanation))
	}
}

// say prints a line of progress.
func (d *demo) say(format string, args ...any) {
	fmt.Fprintf(d.out, "%4.0f s  %s\n", time.Since(d.began).Seconds(), fmt.Sprintf(format, args...))
}

// quote prints lines below the text of a line of progress.
func (d *demo) quote(text string) {
	for line := range strings.Lines(text) {
		fmt.Fprintln(d.out, strings.TrimRight("        "+line, " \n"))
	}
}

// table prints rows in aligned columns.
func (d *demo) table(rows [][]string) error {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 3, ' ', tabwriter.AlignRight)
	for _, row := range rows {
		fmt.Fprintln(w, strings.Join(row, "\t")+"\t")
	}
	if err := w.Flush(); err != nil {
		return err
	}

	d.quote(text.String())
	return nil
}

// showLogs prints the end of each process's log output, before the files are removed.
func (d *demo) showLogs() {
	d.chapter("The demo has failed", "")
	files, _ := filepath.Glob(filepath.Join(d.dir, "*.log")) // the pattern is valid
	for _, file := range files {
		d.say("%s ends with:", filepath.Base(file))
		d.quote(process.Tail(file, 5))
	}
}
