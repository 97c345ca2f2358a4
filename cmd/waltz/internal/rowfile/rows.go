package rowfile

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz"
)

// Options say how rows become transactions. With the zero value, the format is found out, and each
// row has header 0, no key and partition 0, unless it was exported with others.
type Options struct {
	Format string // JSONLines, CSV or Exported

	// The same for all rows.
	Kind      string // a name, or a header as a number
	Key       string
	Partition *waltz.Partition

	// Names of fields of the row, which have the value for it.
	KindField      string
	KeyField       string
	PartitionField string // the number of the partition
	PartitionBy    string // a text whose hash chooses the partition

	// Only for CSV.
	Separator    rune // default: the one that the header has
	Columns      []Column
	DecimalComma bool // numbers are written as 1.234,5
	// Quotes is QuotesCSV or QuotesNone. The default is QuotesCSV, but rows may then be ambiguous.
	Quotes string
	// QuotedEmpty is what "" is in a column of strings: Text or Null. The default is Text, unless all
	// names of the header have quotes.
	QuotedEmpty string
	HeaderLine  int // from 1; default: the first row that has all Columns
	SkipRows    int // rows below the header that are no data, such as units
	// Growing says that a writer may be within the last row. If that has no line end, the rows end
	// with an [*UnfinishedError].
	Growing bool

	tsv bool // the file's name says that it has tabs
}

func (o *Options) forCSV() bool {
	return o.Separator != 0 || o.Columns != nil || o.DecimalComma || o.Quotes != "" || o.QuotedEmpty != "" || o.HeaderLine != 0 || o.SkipRows != 0
}

// Log is what a reader must know of a log. *waltz.Client has these methods.
type Log interface {
	Partitions() int
	PartitionFor(key string) waltz.Partition
	Limits() waltz.Limits
}

// Row is a row as a transaction.
type Row struct {
	Line      int // in which it begins, from 1
	Partition waltz.Partition
	Header    waltz.Header
	Kind      string // the name that Header comes from, or ""
	Key       string
	Data      []byte // valid until the next row is read
	// Content is a hash of what the file says. It does not depend on the options, or on how the file
	// was saved. Logs have IDs that come from it, so it must never change.
	Content  uint64
	Identity Identity
	// Ambiguous says why the row can be read in two ways, or is nil. It must not be appended, but
	// an earlier release may have done so.
	Ambiguous error
}

// Identity is what a log knows a row by, in addition to its key. It describes the row as the first
// release has read it, so that every release can continue the imports of every other. It must never change.
type Identity struct {
	Data   uint64       // a hash of the data, with null for "" in CSV, and LF for CR LF in a cell
	Header waltz.Header // of the kind with the spaces around it
}

// UnfinishedError is a last row of CSV that has no line end.
type UnfinishedError struct{ Line int }

func (e *UnfinishedError) Error() string {
	return fmt.Sprintf("line %d is not appended, because its row has no line end and may be unfinished. If it is whole, give --complete", e.Line)
}

// BadRowError is a row that can't become a transaction. The rows after it can still be read.
type BadRowError struct {
	Line int
	Err  error
}

func (e *BadRowError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns Err.
func (e *BadRowError) Unwrap() error { return e.Err }

// source reads one format.
type source interface {
	// next fills in the next row, as far as the format tells. It returns io.EOF after the last one.
	next(row *Row) error
	// field returns a field of that row as a text, which is "" for null. If the row has no such field,
	// the error wraps errNoField.
	field(row *Row, name string) (string, error)
}

var errNoField = errors.New("there is no field")

// Rows returns the rows of the file. After an error other than a [*BadRowError], it ends. warn gets
// what the user should know, although the file can be read.
func (f *File) Rows(o Options, log Log, warn func(text string)) iter.Seq2[*Row, error] {
	return func(yield func(*Row, error) bool) {
		r, err := f.reader(o, log, warn)
		for row := new(Row); err == nil; {
			if err = r.next(row); err == nil && !yield(row, nil) {
				return
			}
			if bad, is := errors.AsType[*BadRowError](err); is {
				if err = nil; !yield(nil, bad) {
					return
				}
			}
		}
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = errors.New("the compressed file is cut off")
		}
		if !errors.Is(err, io.EOF) {
			yield(nil, err)
		}
	}
}

// reader gives the rows of a source their kind, key and partition.
type reader struct {
	o        Options
	log      Log
	source   source
	dataMax  int
	kinds    map[waltz.Header]string // the names so far
	keyFound bool                    // a row had the KeyField
	good     int                     // number of rows without a mistake
}

func (f *File) reader(o Options, log Log, warn func(string)) (*reader, error) {
	decoded, compressed, err := f.text()
	if err != nil {
		return nil, err
	}
	text := bufio.NewReaderSize(decoded, bufferBytes)
	first, err := firstLine(text)
	if err != nil {
		return nil, err
	}
	r := &reader{o: o, log: log, dataMax: record.DataMax, kinds: map[waltz.Header]string{}}
	if limit := log.Limits().DataBytesMax; limit > 0 {
		r.dataMax = int(limit)
	}
	o.Format = cmp.Or(o.Format, f.format(first))
	o.tsv = f.extension() == ".tsv"
	o.Growing = o.Growing && !compressed // gzip marks its end
	// A line may be in base64, or have quotes that the data has not.
	from := lineReader{from: text, lineMax: 2*r.dataMax + 4096}
	switch {
	case o.Format == CSV:
		r.source, err = newTable(from, o, f.live != nil, warn)
	case o.forCSV():
		err = errors.New("--separator, --columns, --decimal-comma, --quotes, --quoted-empty, --header-line and --skip-rows are for CSV, " +
			"but this file is read as JSON Lines: see --format")
	default:
		r.source = newLines(from, o.Format == Exported, warn)
	}
	return r, err
}

func (r *reader) next(row *Row) error {
	*row = Row{}
	err := r.source.next(row)
	if errors.Is(err, io.EOF) && r.o.KeyField != "" && r.good > 0 && !r.keyFound {
		return fmt.Errorf("--key-field: no row has a field %q", r.o.KeyField)
	}
	if err != nil {
		return err
	}
	if len(row.Data) > r.dataMax {
		return &BadRowError{row.Line, fmt.Errorf("the data has %d bytes, and the log takes %d", len(row.Data), r.dataMax)}
	}
	for _, step := range []func(*Row) error{r.kind, r.key, r.partition} {
		if err := step(row); err != nil {
			return &BadRowError{row.Line, err}
		}
	}
	r.good++
	return nil
}

// needed returns a field that must have a value.
func (r *reader) needed(row *Row, flag, name string) (string, error) {
	text, err := r.source.field(row, name)
	if err == nil && text == "" {
		err = fmt.Errorf("the field %q is empty", name)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", flag, err)
	}
	return text, nil
}

// kindsMax limits the names of kinds in a file. A log keeps no more.
const kindsMax = 1000

func (r *reader) kind(row *Row) error {
	if r.o.KindField == "" {
		err := r.setKind(row, cmp.Or(r.o.Kind, row.Kind))
		row.Identity.Header = row.Header
		return err
	}
	text, err := r.needed(row, "--kind-field", r.o.KindField)
	if err != nil {
		return err
	}
	name := strings.TrimSpace(text)
	if name == "" {
		return fmt.Errorf("--kind-field: the field %q has only spaces", r.o.KindField)
	}
	err = r.setKind(row, name)
	row.Identity.Header = row.Header
	if name != text {
		row.Identity.Header = txn.HeaderOf(text)
	}
	return err
}

// setKind gives a row the kind with a name or a number, if that is not "".
func (r *reader) setKind(row *Row, text string) (err error) {
	if text == "" {
		return nil
	}
	if header := txn.HeaderOf(text); r.kinds[header] == text {
		row.Header, row.Kind = header, text
		return nil
	}
	if row.Header, row.Kind, err = ParseKind(text); err != nil || row.Kind == "" {
		return err
	}
	switch other := r.kinds[row.Header]; {
	case other != "":
		return fmt.Errorf("the kinds %q and %q have the same header: rename one", other, text)
	case len(r.kinds) == kindsMax:
		return fmt.Errorf("the file has more than %d kinds: does --kind-field name the right field?", kindsMax)
	}
	r.kinds[row.Header] = text
	return nil
}

// ParseKind reads the name of a kind, or a header as a number. For a number, name is "".
func ParseKind(text string) (_ waltz.Header, name string, _ error) {
	if n, err := strconv.ParseInt(text, 10, 32); err == nil {
		return waltz.Header(n), "", nil
	}
	if err := txn.CheckKind(text); err != nil {
		return 0, "", fmt.Errorf("%w: want a name, or a whole number that fits into 32 bits", err)
	}
	return txn.HeaderOf(text), text, nil
}

func (r *reader) key(row *Row) (err error) {
	switch {
	case r.o.Key != "":
		row.Key = r.o.Key
	case r.o.KeyField != "":
		row.Key, err = r.source.field(row, r.o.KeyField)
		if errors.Is(err, errNoField) {
			return nil // this row has no key
		}
		if r.keyFound = true; err != nil {
			return fmt.Errorf("--key-field: %w", err)
		}
	}
	if len(row.Key) > record.KeyMax {
		return fmt.Errorf("the key has %d bytes, and the log takes %d", len(row.Key), record.KeyMax)
	}
	return nil
}

func (r *reader) partition(row *Row) error {
	switch {
	case r.o.Partition != nil:
		row.Partition = *r.o.Partition
	case r.o.PartitionBy != "":
		text, err := r.needed(row, "--partition-by", r.o.PartitionBy)
		if err != nil {
			return err
		}
		row.Partition = r.log.PartitionFor(text)
	case r.o.PartitionField != "":
		text, err := r.needed(row, "--partition-field", r.o.PartitionField)
		if err != nil {
			return err
		}
		n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 32)
		if err != nil {
			return fmt.Errorf("--partition-field: %.40q is not the number of a partition: --partition-by takes any value", text)
		}
		row.Partition = waltz.Partition(n)
	}
	if n := r.log.Partitions(); row.Partition < 0 || int(row.Partition) >= n {
		return fmt.Errorf("there is no partition %d, the log has 0 to %d: --partition-by spreads rows over those", row.Partition, n-1)
	}
	return nil
}
