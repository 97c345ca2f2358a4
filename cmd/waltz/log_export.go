package main

import (
	"bufio"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/cmd/waltz/internal/rowfile"
	"github.com/waltz-log/waltz/internal/base/atomicfile"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/waltz"
)

func newLogExport() *command {
	var flags rangeFlags
	cmd := newCommand(flags.runLogExport, &cobra.Command{
		Use:   "export [FILE|-]",
		Short: "Write transactions as JSON Lines, which waltz log import reads",
		Long: `Write committed transactions as JSON Lines, one partition after the other. Each line has
the partition, ID, kind, time, key and data of one. Data that is not one line of JSON is
in base64. Locks are omitted. waltz log import reads the lines, and gives the
transactions new IDs and times. A void transaction has "void":true. An import refuses it
and its record, which names the old ID, so remove both lines first.

Without FILE, the lines go to stdout. FILE must be new, and appears only when it is
complete. If its name ends with .gz, it is compressed.`,
		Example: `  waltz log export --log waltz://127.0.0.1:7171 /var/tmp/log.jsonl.gz
  waltz log export --log waltz://127.0.0.1:7171 --partition 0 --from 100 > rest.jsonl`,
		Args: cobra.MaximumNArgs(1),
	})
	logFlags(cmd)
	cmd.Flags().Int32Var(&cmd.partition, "partition", 0, "partition, from 0 (default: all)")
	flags.addRangeFlags(cmd)
	return cmd
}

type exportResult struct {
	File string `json:"file"`
	Rows int64  `json:"rows"`
}

// export writes a range of some partitions.
type export struct {
	cmd         *invocation
	partition   waltz.Partition // if the flag is given
	first, last waltz.ID
	filter      kindFilter
	rows        atomic.Int64
}

func (flags *rangeFlags) runLogExport(ctx context.Context, cmd *invocation, args []string) (err error) {
	e := &export{cmd: cmd}
	if e.partition, err = partition(cmd); err != nil {
		return err
	}
	if e.first, e.last, err = flags.readRange(cmd); err != nil {
		return err
	}
	if e.filter, err = flags.newKindFilter(cmd); err != nil {
		return err
	}
	if len(args) == 0 || args[0] == "-" {
		if cmd.wantsJSON() {
			return usagef("--output json prints one object, so the lines need a FILE: name one, or leave out --output")
		}
		return onLog(ctx, cmd, func(c *waltz.Client) error { return e.write(ctx, c, exactOutput(cmd.stdout)) })
	}
	name := args[0]
	if safeurl.IsAddress(name) {
		return usagef("%q is not a file: the address of the log is given with --log", safeurl.Show(name))
	}
	if _, err := os.Lstat(name); err == nil {
		return fmt.Errorf("%s exists: remove it, or choose another name", name)
	}
	return onLog(ctx, cmd, func(c *waltz.Client) error {
		if err := createWhole(name, func(to io.Writer) error { return e.write(ctx, c, to) }); err != nil {
			return err
		}
		return printObject(cmd, exportResult{name, e.rows.Load()})
	})
}

func (e *export) write(ctx context.Context, c *waltz.Client, to io.Writer) error {
	if _, is := terminalOf(to); !is {
		defer progress(ctx, e.cmd.stderr, func() string { return fmt.Sprintf("exporting: %d rows", e.rows.Load()) })()
	}
	first, end := waltz.Partition(0), waltz.Partition(c.Partitions())
	if e.cmd.given("partition") {
		first, end = e.partition, e.partition+1
	}
	out, kinds := bufio.NewWriterSize(to, 64<<10), newKindNames(ctx, e.cmd, c, e.filter.names...)
	for p := first; p < end; p++ {
		voids, err := kinds.voids(c, p, e.first)
		if err != nil {
			return errors.Join(err, out.Flush())
		}
		err = readEach(ctx, e.cmd, c, p, e.first, e.last, e.filter.only(func(tx waltz.Committed) error {
			e.rows.Add(1)
			_, err := out.Write(rowfile.Export(out.AvailableBuffer(), &tx, kinds.of(&tx), voids.Has(&tx)))
			return err
		}))
		if err != nil {
			_ = out.Flush() // so that the last line is whole
			return err
		}
	}
	return out.Flush()
}

// createWhole makes a file that has all that write writes, or makes none.
func createWhole(name string, write func(io.Writer) error) error {
	file, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".partial-")
	if err != nil {
		return err
	}
	return atomicfile.Replace(file, name, func(to io.Writer) error {
		if !strings.HasSuffix(name, ".gz") {
			return write(to)
		}
		packed := gzip.NewWriter(to)
		return errors.Join(write(packed), packed.Close())
	})
}
