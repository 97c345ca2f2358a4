package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/cmd/waltz/internal/importer"
	"github.com/waltz-log/waltz/cmd/waltz/internal/rowfile"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/ops/notation"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/waltz"
)

type importFlags struct {
	importer.Options
	dryRun    bool
	follow    bool
	complete  bool
	separator string
	columns   []string
}

var importFormats = []string{rowfile.JSONLines, rowfile.CSV, rowfile.Exported}

func newLogImport() *command {
	var o importFlags
	cmd := newCommand(o.run, &cobra.Command{
		Use:   "import FILE|-",
		Short: "Append the rows of a JSON Lines or CSV file, each once",
		Long: `Append one transaction for each row of a file, in the order of the file. It may be JSON
Lines, CSV with a header, or the output of waltz log export, also compressed with gzip.
The whole file is checked first. If a row is malformed, nothing is appended.

If the command is killed, run it again. The log remembers which rows it has, so none is
appended twice. Of a file that has grown, only the new rows are appended. The log knows
an import by the file's first row, so give another file with the same first row an --id.
With --id, a last row of CSV without a line end waits, unless you give --complete.

With --follow, rows are appended as they come: from a pipe until it closes, or from a file
until you interrupt the command. It never appends half a row, waits for a log that is
down, and stops at a malformed row. A file needs --id. Give a pipe an --id only if it
begins with the same rows at each start.

A row of CSV becomes a JSON object. An empty cell is null, and "" is the empty string. A
column that begins with true or false has booleans. Other cells are strings, which a sink
can read as numbers, too.
--columns gives columns another type. docs/operating/import.md has the details.`,
		Example: `  waltz log import --log waltz://127.0.0.1:7171 --kind-field type events.jsonl
  waltz log import --log waltz://127.0.0.1:7171 --id orders --kind ordered --partition-by customer orders.csv.gz
  waltz log import --log waltz://127.0.0.1:7171 --follow --id events events.jsonl
  waltz log import --log file:///var/tmp/waltz --columns amount:number --decimal-comma --dry-run - < sales.csv`,
		Args: cobra.ExactArgs(1),
	})
	logFlags(cmd)
	createFlag(cmd)
	partitionFlag(cmd)
	f := cmd.Flags()
	f.StringVar(&o.ID, "id", "", "name by which the log knows this import (default: a hash of the file's first row)")
	f.BoolVar(&o.dryRun, "dry-run", false, "check the file and count the new rows, but append nothing")
	f.BoolVar(&o.follow, "follow", false, "append rows as they come, from a pipe or a growing file")
	f.BoolVar(&o.SkipArchive, "skip-archive", false, "if the command asks for the archive: state that no row of this import has been trimmed")
	f.BoolVar(&o.complete, "complete", false, "with --id or a followed pipe: the last row of CSV is whole, even without a line end")
	f.StringVar(&o.Rows.Format, "format", "", "format of the file: jsonl, csv or export (default: detected)")
	f.StringVar(&o.Rows.Kind, "kind", "", "kind of all rows: a name, or a header as a number (default: header 0)")
	f.StringVar(&o.Rows.KindField, "kind-field", "", "field that has the row's kind; a.b is the field b inside a")
	f.StringVar(&o.Rows.Key, "key", "", "idempotency key of all rows")
	f.StringVar(&o.Rows.KeyField, "key-field", "", "field that has the row's idempotency key")
	f.StringVar(&o.Rows.PartitionField, "partition-field", "", "field that has the number of the row's partition")
	f.StringVar(&o.Rows.PartitionBy, "partition-by", "", "field whose hash chooses the row's partition")
	f.StringVar(&o.separator, "separator", "", "CSV: the character between cells, or tab (default: the one in the header)")
	f.StringSliceVar(&o.columns, "columns", nil, "CSV: columns that the header must have, in any order and case: NAME or NAME:text|number|boolean")
	f.BoolVar(&o.Rows.DecimalComma, "decimal-comma", false, "CSV: columns of the type number are written as 1.234,5")
	f.StringVar(&o.Rows.Quotes, "quotes", "", "CSV: csv if quotes enclose cells, none if they are data (default: csv, unless that is ambiguous)")
	f.StringVar(&o.Rows.QuotedEmpty, "quoted-empty", "", `CSV: what "" is: text or null (default: text, unless all names of the header have quotes)`)
	f.IntVar(&o.Rows.HeaderLine, "header-line", 0, "CSV: the line that has the header, from 1 (default: the first row that has all of --columns)")
	f.IntVar(&o.Rows.SkipRows, "skip-rows", 0, "CSV: number of rows below the header that are no data, such as units")
	completeWith(cmd, "quotes", rowfile.QuotesCSV, rowfile.QuotesNone)
	completeWith(cmd, "quoted-empty", rowfile.Text, rowfile.Null)
	completeWith(cmd, "format", importFormats...)
	return cmd
}

// read checks the flags, and completes the options.
func (o *importFlags) read(cmd *invocation) (err error) {
	texts := map[string]string{
		"id": o.ID, "kind": o.Rows.Kind, "kind-field": o.Rows.KindField, "key": o.Rows.Key, "key-field": o.Rows.KeyField,
		"partition-field": o.Rows.PartitionField, "partition-by": o.Rows.PartitionBy,
	}
	for _, names := range [][]string{{"id"}, {"kind", "kind-field"}, {"key", "key-field"}, {"partition", "partition-field", "partition-by"}} {
		given := slices.DeleteFunc(names, func(name string) bool { return !cmd.given(name) })
		if len(given) > 1 {
			return usagef("--%s: give only one of them", strings.Join(given, " and --"))
		}
		if len(given) == 1 && given[0] != "partition" && texts[given[0]] == "" { // such as a variable that is not set
			return usagef("--%s is empty", given[0])
		}
	}
	if cmd.given("format") && !slices.Contains(importFormats, o.Rows.Format) {
		return usagef("--format %q: want jsonl, csv or export", o.Rows.Format)
	}
	if _, _, err := rowfile.ParseKind(o.Rows.Kind); err != nil && cmd.given("kind") {
		return usagef("--kind: %w", err)
	}
	if len(o.Rows.Key) > record.KeyMax || len(o.ID) > record.KeyMax {
		return usagef("--key and --id have at most %d bytes", record.KeyMax)
	}
	if cmd.given("partition") {
		p, err := partition(cmd)
		if err != nil {
			return err
		}
		o.Rows.Partition = &p
	}
	o.Timeout = cmd.timeout
	if o.follow && o.dryRun {
		return usagef("--follow and --dry-run: give only one of them")
	}
	o.Rows.Growing = (o.ID != "" || o.follow) && !o.complete
	return o.readCSV()
}

func (o *importFlags) readCSV() (err error) {
	switch r := &o.Rows; {
	case !slices.Contains([]string{"", rowfile.QuotesCSV, rowfile.QuotesNone}, r.Quotes):
		return usagef("--quotes %q: want csv or none", r.Quotes)
	case !slices.Contains([]string{"", rowfile.Text, rowfile.Null}, r.QuotedEmpty):
		return usagef("--quoted-empty %q: want text or null", r.QuotedEmpty)
	case r.HeaderLine < 0 || r.SkipRows < 0:
		return usagef("--header-line and --skip-rows can't be negative")
	}
	switch r, size := utf8.DecodeRuneInString(o.separator); {
	case o.separator == "":
	case o.separator == "tab" || o.separator == `\t`:
		o.Rows.Separator = '\t'
	case size < len(o.separator) || r == utf8.RuneError || strings.ContainsRune("\"\r\n", r):
		return usagef("--separator %q: want one character, such as ';', or tab", o.separator)
	default:
		o.Rows.Separator = r
	}
	if o.Rows.Columns, err = rowfile.ParseColumns(o.columns); err != nil {
		return usagef("--columns %w", err)
	}
	if o.Rows.DecimalComma && !slices.ContainsFunc(o.Rows.Columns, func(c rowfile.Column) bool { return c.Type == rowfile.Number }) {
		return usagef("--decimal-comma needs to know the columns with numbers, such as --columns amount:number")
	}
	return nil
}

// importResult is what an import has done. Rows is the sum of Appended and Skipped.
type importResult struct {
	ID       string  `json:"id"`
	Rows     int64   `json:"rows"`
	Appended int64   `json:"appended"` // in a dry run: would be appended
	Skipped  int64   `json:"skipped"`  // the log had them already
	DryRun   bool    `json:"dry_run"`
	Seconds  float64 `json:"seconds"`
}

func (o *importFlags) run(ctx context.Context, cmd *invocation, args []string) error {
	name := args[0]
	if err := o.read(cmd); err != nil {
		return err
	}
	if safeurl.IsAddress(name) {
		return usagef("%q is not a file: the address of the log is given with --log", safeurl.Show(name))
	}
	var warning sync.Mutex
	o.Warn = func(text string) {
		warning.Lock()
		defer warning.Unlock()
		fmt.Fprintln(cmd.stderr, "warning:", text)
	}
	if name == "-" {
		promptForStdin(cmd)
	}
	open := o.openWhole
	if o.follow {
		if o.ID == "" && !rowfile.IsPipe(name) {
			return usagef("--follow needs an --id for a file, so that the next run knows which rows the log has")
		}
		open = rowfile.Follow
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	file, err := open(ctx, name, cmd.stdin)
	if err != nil {
		return err
	}
	cmd.createsLog = cmd.createsLog && !o.dryRun
	return errors.Join(onLog(ctx, cmd, func(c *waltz.Client) error {
		if p := o.Rows.Partition; p != nil && int(*p) >= c.Partitions() {
			return fmt.Errorf("--partition %d: the log has 0 to %d", *p, c.Partitions()-1)
		}
		var result importResult
		if o.follow {
			result, err = followFile(ctx, stop, cmd.stderr, c, file, o)
		} else {
			result, err = importFile(ctx, cmd.stderr, c, file, o)
		}
		if err != nil {
			return err
		}
		return printObject(cmd, result)
	}), file.Close())
}

// pipePatience is how long a pipe is read before the user learns why nothing is appended yet.
const pipePatience = 2 * time.Second

// openWhole opens a file that is not followed.
func (o *importFlags) openWhole(ctx context.Context, name string, stdin io.Reader) (*rowfile.File, error) {
	if rowfile.IsPipe(name) {
		slow := time.AfterFunc(pipePatience, func() {
			o.Warn("nothing is appended until the input ends. To append rows as they come, give --follow")
		})
		defer slow.Stop()
	}
	return rowfile.Open(ctx, name, stdin)
}

func importFile(ctx context.Context, stderr io.Writer, c *waltz.Client, file *rowfile.File, o *importFlags) (importResult, error) {
	began := time.Now()
	im := importer.New(c, file, o.Options)
	defer progress(ctx, stderr, im.Progress)()
	r := importResult{DryRun: o.dryRun}
	if err := im.Check(ctx); ctx.Err() != nil {
		return r, errors.New("interrupted: nothing was appended")
	} else if err != nil {
		return r, err
	}
	r.ID = im.ID()
	if r.Rows, r.Appended = im.Rows(); r.Rows == 0 {
		o.Warn(file.Name() + " has no rows")
	}
	if o.ID == "" && 0 < r.Appended && r.Appended < r.Rows {
		o.Warn(fmt.Sprintf("%s continues the import %s, so %s at its beginning will be skipped. If it is another file that begins in the same way, import those under a new --id",
			file.Name(), r.ID, counted(int(r.Rows-r.Appended), "row")))
	}
	if err := notation.NewNames(c).Check(ctx, im.Kinds()...); err != nil {
		return r, fmt.Errorf("%w\nnothing was appended", err)
	}
	if !o.dryRun {
		o.declareKinds(ctx, c, im.Kinds())
		if err := im.Append(ctx); err != nil {
			if ctx.Err() != nil {
				err = errors.New("interrupted")
			}
			_, missing := im.Rows()
			return r, fmt.Errorf("%w\nthe log has at least %d of the %d rows: the same command appends the rest, and none twice", err, r.Rows-missing, r.Rows)
		}
		r.Appended = im.Appended()
	}
	r.Skipped, r.Seconds = r.Rows-r.Appended, time.Since(began).Seconds()
	return r, nil
}

// followFile appends rows as they come. ctx is the context of the file, and stop ends it.
func followFile(ctx context.Context, stop func(), stderr io.Writer, c *waltz.Client, file *rowfile.File, o *importFlags) (importResult, error) {
	began := time.Now()
	im := importer.New(c, file, o.Options)
	defer progress(ctx, stderr, im.Progress)()
	names := notation.NewNames(c)
	err := im.Follow(ctx, stop, func(ctx context.Context, kinds ...string) error {
		if err := names.Check(ctx, kinds...); err != nil {
			return err
		}
		o.declareKinds(ctx, c, kinds)
		return nil
	})
	r := importResult{ID: im.ID(), Rows: im.Followed(), Appended: im.Appended(), Seconds: time.Since(began).Seconds()}
	if err != nil {
		return r, fmt.Errorf("%w\nthis run has appended %s", err, counted(int(r.Appended), "row"))
	}
	r.Skipped = r.Rows - r.Appended
	return r, nil
}

func (o *importFlags) declareKinds(ctx context.Context, c *waltz.Client, kinds []string) {
	declaring, cancel := context.WithTimeout(ctx, notation.KindsWait)
	defer cancel()
	if err := c.DeclareKinds(declaring, kinds...); err != nil && ctx.Err() == nil {
		o.Warn(fmt.Sprint("the log may show kinds as numbers: ", err))
	}
}
