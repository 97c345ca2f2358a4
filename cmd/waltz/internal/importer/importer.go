package importer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/cmd/waltz/internal/rowfile"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/waltz"
)

// Log is what an import needs of a log. *waltz.Client has these methods.
type Log interface {
	rowfile.Log
	HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error)
	Bounds(ctx context.Context, p waltz.Partition) (waltz.Bounds, error)
	ImportIndex(ctx context.Context, p waltz.Partition, later []byte) ([]byte, error)
	Subscribe(ctx context.Context, o waltz.SubscribeOptions) (*waltz.Subscription, error)
	AppendBatch(ctx context.Context, p waltz.Partition, txs []waltz.Transaction) ([]waltz.ID, error)
}

// Options of an import. Timeout and Warn are required.
type Options struct {
	ID      string // what the log knows the import by; default: see [identity]
	Rows    rowfile.Options
	Timeout time.Duration     // how long the log may take to answer, or to take the next rows
	Warn    func(text string) // may be called concurrently
	// SkipArchive says that the trimmed transactions which the index lacks have no row of the import.
	SkipArchive bool
}

// Import is the import of one file. Call Check and then Append, or call Follow.
type Import struct {
	log        Log
	file       *rowfile.File
	o          Options
	named      bool // the options have an ID
	locks      locks
	partitions []*partition
	kinds      map[string]bool

	phase       atomic.Int32
	done, total atomic.Int64 // of the phase
	appended    atomic.Int64
	followed    atomic.Int64
}

// The phases of an import.
const (
	checking = iota
	searching
	comparing
	appending
	following
)

// New returns an import that has done nothing yet.
func New(log Log, file *rowfile.File, o Options) *Import {
	im := &Import{log: log, file: file, o: o, named: o.ID != "", kinds: map[string]bool{}}
	for p := range log.Partitions() {
		im.partitions = append(im.partitions, &partition{im: im, number: waltz.Partition(p), mark: waltz.None, witnessRow: -1})
	}
	return im
}

// ID returns what the log knows the import by. It is valid after Check.
func (im *Import) ID() string { return im.o.ID }

// Kinds returns the names of the kinds in the file. It is valid after Check.
func (im *Import) Kinds() []string { return slices.Sorted(maps.Keys(im.kinds)) }

// Rows returns how many rows the file has, and how many of them the log lacks. It is valid after Check.
func (im *Import) Rows() (all, missing int64) {
	for _, p := range im.partitions {
		all, missing = all+p.rows, missing+p.missing()
	}
	return all, missing
}

// Appended returns how many rows this process has appended.
func (im *Import) Appended() int64 { return im.appended.Load() }

// Progress says in a line what the import is doing. It may be called at any time.
func (im *Import) Progress() string {
	done, total := im.done.Load(), im.total.Load()
	switch im.phase.Load() {
	case checking:
		return fmt.Sprintf("checking the file: %d rows", done)
	case searching:
		return fmt.Sprintf("searching the log for this import: %d transactions", done)
	case following:
		followed := im.followed.Load()
		return fmt.Sprintf("following: %d rows are in the log, %d of them new, and %d wait", followed, min(im.Appended(), followed), max(0, total-followed))
	case comparing:
		return fmt.Sprintf("comparing the file with the log: %d rows", done)
	}
	return fmt.Sprintf("appending: %d of %d rows (%d%%)", done, total, 100*done/max(total, 1))
}

func (im *Import) begin(phase int32, total int64) {
	im.done.Store(0)
	im.total.Store(total)
	im.phase.Store(phase)
}

// Check reads the whole file, and finds out which of its rows the log has. It appends nothing.
func (im *Import) Check(ctx context.Context) error {
	check := im.checkUnnamed
	if im.named {
		check = im.checkNamed
	}
	if err := check(ctx); err != nil {
		return err
	}
	for _, p := range im.partitions {
		if r := p.ambiguous; r != nil && !p.has(r.number) {
			return im.refused(r.Ambiguous)
		}
	}
	return im.compare(ctx)
}

func (im *Import) checkNamed(ctx context.Context) error {
	if err := im.checkFile(ctx, func(*row) {}); err != nil {
		return err
	}
	im.begin(searching, 0)
	return im.resume(ctx, im.o.ID)
}

func (im *Import) checkUnnamed(ctx context.Context) error {
	im.begin(searching, 0)
	id, err := im.newIdentity(ctx)
	if err != nil {
		return err
	}
	if err := im.checkFile(ctx, id.add); err != nil {
		return err
	}
	im.begin(searching, 0)
	return im.identify(ctx, id)
}

// partitionsAtOnce is how many partitions are read or written at the same time.
const partitionsAtOnce = 16

func (im *Import) eachPartition(ctx context.Context, do func(context.Context, *partition) error) error {
	return parallel.Each(ctx, len(im.partitions), partitionsAtOnce, func(ctx context.Context, i int) error {
		return do(ctx, im.partitions[i])
	})
}

// badRowsMax is how many bad rows are reported. Checking ends with them.
const badRowsMax = 10

// checkFile reads all rows, counts them, and passes them to found.
func (im *Import) checkFile(ctx context.Context, found func(*row)) error {
	im.begin(checking, 0)
	var bad []error
	for r, err := range im.read(ctx, im.o.Warn) {
		if last, is := errors.AsType[*rowfile.UnfinishedError](err); is {
			im.o.Warn(last.Error())
			break
		}
		if _, is := errors.AsType[*rowfile.BadRowError](err); is && len(bad) == badRowsMax {
			bad = append(bad, errors.New("and more"))
			break
		}
		if err != nil {
			bad = append(bad, err)
			continue
		}
		p := im.partitions[r.Partition]
		p.rows, p.chain = r.number+1, r.chain
		if r.Ambiguous != nil {
			p.ambiguous = new(r)
		}
		if r.Kind != "" {
			im.kinds[r.Kind] = true
		}
		found(&r)
		im.done.Add(1)
	}
	if bad != nil {
		return im.refused(errors.Join(bad...))
	}
	return nil
}

func (im *Import) refused(why error) error {
	return fmt.Errorf("%s can't be imported, and nothing was appended:\n%w", im.file.Name(), why)
}

// compare returns an error unless the rows in the log are those of the file.
func (im *Import) compare(ctx context.Context) error {
	_, missing := im.Rows()
	open := 0
	for _, p := range im.partitions {
		// Without a name, a shorter file may be another one that only begins in the same way.
		if (missing > 0 || !im.named) && p.next+int64(len(p.ahead)) > p.rows-p.missing() {
			return im.differs(fmt.Sprintf("partition %d has rows of it that this file lacks", p.number))
		}
		if p.witnessRow >= 0 && (p.witnessRow < p.rows-1 || !p.agrees(p.witnessRow, p.chain)) {
			open++
		} else {
			p.witnessRow = -1
		}
	}
	if open == 0 {
		return nil
	}
	im.begin(comparing, 0)
	for r, err := range im.read(ctx, nil) {
		if err != nil {
			return err
		}
		im.done.Add(1)
		if p := im.partitions[r.Partition]; r.number == p.witnessRow {
			if open--; p.compare(&r) != nil || open == 0 {
				return p.compare(&r)
			}
		}
	}
	return im.changed()
}

var errOtherImport = errors.New("the log has another import")

// differs returns the error about a log that has other rows under the import's ID.
func (im *Import) differs(how string) error {
	if !im.named {
		return fmt.Errorf("%w that begins with the same row, with the ID %q: %s. "+
			"To go on with it, use the same flags, and a file that has only grown at its end. If this is another file, give it a new --id", errOtherImport, im.o.ID, how)
	}
	return fmt.Errorf("%w with the ID %q: %s. "+
		"To go on with it, use the same flags, and a file that has only grown at its end. To append all rows as new ones, give another --id. %s",
		errOtherImport, im.o.ID, how, rowfile.AdviceRotated)
}

func (im *Import) changed() error {
	return fmt.Errorf("%s was changed while it was read: only its end may grow", im.file.Name())
}

// row is a row with its place in its partition.
type row struct {
	rowfile.Row
	number int64  // from 0
	chain  uint64 // a hash of it and the rows before it
}

// chain returns the hash of a row and those before it.
func chain(before uint64, r *rowfile.Row) uint64 {
	var b [28]byte
	binary.LittleEndian.PutUint64(b[0:], before)
	binary.LittleEndian.PutUint64(b[8:], r.Identity.Data)
	binary.LittleEndian.PutUint64(b[16:], xxh3.HashString(r.Key))
	binary.LittleEndian.PutUint32(b[24:], uint32(r.Identity.Header))
	return xxh3.Hash(b[:])
}

// read returns the rows of the file, until ctx ends. warn may be nil.
func (im *Import) read(ctx context.Context, warn func(string)) iter.Seq2[row, error] {
	if warn == nil {
		warn = func(string) {}
	}
	return func(yield func(row, error) bool) {
		counts, chains := make([]int64, len(im.partitions)), make([]uint64, len(im.partitions))
		for r, err := range im.file.Rows(im.o.Rows, im.log, warn) {
			if ctx.Err() != nil {
				yield(row{}, context.Cause(ctx))
				return
			}
			var next row
			if err == nil {
				p := r.Partition
				next = row{*r, counts[p], chain(chains[p], r)}
				counts[p], chains[p] = next.number+1, next.chain
			}
			if !yield(next, err) {
				return
			}
		}
	}
}
