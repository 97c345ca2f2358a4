package segment

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage/internal/header"
)

const (
	segmentMagic  = "WALTZSEG"
	segmentSuffix = ".seg"
	indexSuffix   = ".idx"
)

// Config says where the segments of a partition are.
type Config struct {
	FS        vfs.FS
	Dir       string // folder of this partition only
	Cluster   string
	Partition txn.Partition
	Bytes     int64 // size of a segment; when it is reached, the next segment begins
	Files     *Files
	// Odd is called for damage that has lost no record: in an index or a header.
	Odd func(file, why string)
}

// Log is the part of a partition's log that is in segments.
//
// Only one goroutine may call Cut, Trim, Append, Flush, Sync, Seal, Rebuild, Adopt and Close.
// The other methods may be called concurrently, also with those. If Cut or Trim removes records
// while they are being read, the read may fail or may return them. The caller must check for that.
type Log struct {
	c       Config
	extents atomic.Pointer[[]Extent] // replaced, never changed
	suspect atomic.Pointer[string]   // name of an index that a reader found damaged
	sizes   sync.Map                 // of the files of earlier processes, by Extent
	limit   atomic.Int64             // see LimitSegments
	headers headers
	w       writer
}

// Extent describes one segment.
type Extent struct {
	First, Last txn.ID
	Size        int64 // size in bytes; 0 means the size of the file
	entries     int   // number of entries in the index; -1 means all in the file
	cuts        int   // differs after each Cut of the segment, even if it has grown again
}

// Open lists the segments in a folder, but opens no file. The caller must then call Cut,
// since the end of the last segment is not known before.
func Open(c Config) (*Log, error) {
	names, err := c.FS.List(c.Dir)
	if err != nil {
		return nil, fmt.Errorf("list segments in %s: %w", c.Dir, err)
	}
	// The last process may have removed segments and was killed before it synced the
	// folder. So the folder must be synced. Otherwise a crash could bring these segments
	// back, with IDs that new records have, too (I2).
	l := &Log{c: c, w: writer{end: txn.None, dirDirty: true}}
	var extents []Extent
	for _, name := range names {
		if first, ok := parseName(name); ok {
			extents = append(extents, Extent{First: first, entries: -1})
		}
		if strings.HasSuffix(name, rewriteSuffix) { // left over from an interrupted repair
			if err := c.FS.Remove(l.path(name)); err != nil {
				return nil, fmt.Errorf("remove %s: %w", l.path(name), err)
			}
		}
	}
	slices.SortFunc(extents, func(a, b Extent) int { return cmp.Compare(a.First, b.First) })
	for i := range extents {
		extents[i].Last = extents[i].First // the last segment has at least one record
		if i+1 < len(extents) {
			extents[i].Last = extents[i+1].First - 1
		}
	}
	l.extents.Store(&extents)
	return l, nil
}

// Extents returns the segments in order. The caller must not change the slice.
func (l *Log) Extents() []Extent { return *l.extents.Load() }

// End returns the ID of the last record that was written.
func (l *Log) End() txn.ID { return l.w.end }

// Positioned reports whether Cut was called, so that End is known.
func (l *Log) Positioned() bool { return l.w.positioned }

// Bytes returns the size of all segments in bytes, without their indexes.
func (l *Log) Bytes() (all int64) {
	extents := l.Extents()
	for i, e := range extents {
		if e.Size == 0 {
			e.Size = l.fileBytes(e, i < len(extents)-1)
		}
		all += e.Size
	}
	return all
}

// fileBytes returns the size of a segment's file, or 0 if it is unknown. It asks only once for a
// complete segment, since a log may have thousands.
func (l *Log) fileBytes(e Extent, complete bool) int64 {
	if size, known := l.sizes.Load(e); known {
		return size.(int64)
	}
	info, err := l.c.FS.Stat(l.path(segmentName(e.First)))
	if err != nil {
		return 0
	}
	if complete {
		l.sizes.Store(e, info.Size())
	}
	return info.Size()
}

// segmentName returns the file name of the segment that begins with the record first.
func segmentName(first txn.ID) string { return fmt.Sprintf("%020d%s", first, segmentSuffix) }

func indexName(first txn.ID) string { return fmt.Sprintf("%020d%s", first, indexSuffix) }

func parseName(name string) (txn.ID, bool) {
	digits, ok := strings.CutSuffix(name, segmentSuffix)
	if !ok || len(digits) != 20 {
		return 0, false
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	return txn.ID(n), err == nil && n >= 0
}

func (l *Log) path(name string) string { return path.Join(l.c.Dir, name) }

// find returns the segment that should have a record.
func (l *Log) find(id txn.ID) (Extent, bool) {
	all := l.Extents()
	i := sort.Search(len(all), func(i int) bool { return all[i].First > id }) - 1
	if i < 0 || id > all[i].Last {
		return Extent{}, false
	}
	return all[i], true
}

func (l *Log) header(magic string, first txn.ID) header.Header {
	return header.Header{Magic: magic, Cluster: l.c.Cluster, Number: uint64(first), Partition: l.c.Partition}
}

// checkHeader verifies the first block of one of the log's files.
func (l *Log) checkHeader(f vfs.File, magic string, first txn.ID) error {
	b := make([]byte, header.Size)
	if n, err := f.ReadAt(b, 0); err != nil && (!errors.Is(err, io.EOF) || n < len(b)) {
		if errors.Is(err, io.EOF) {
			return fmt.Errorf("%w: %d bytes", header.ErrDamaged, n)
		}
		return err
	}
	h, err := header.Decode(b, magic, l.c.Cluster)
	if err != nil {
		return err
	}
	if h != l.header(magic, first) {
		return fmt.Errorf("%w: it is of partition %d from transaction %d", header.ErrDamaged, h.Partition, h.Number)
	}
	return nil
}

// open opens a segment for reading.
func (l *Log) open(first txn.ID) (*openFile, error) {
	return l.c.Files.acquire(l.path(segmentName(first)), func(f vfs.File) error { return l.checkSegment(f, first) })
}

// checkSegment verifies the header of a segment. A damaged header is only noted, since
// the segment can be read without it. The file name has the first ID, and each record has
// its own checksum, partition and ID.
func (l *Log) checkSegment(f vfs.File, first txn.ID) error {
	err := l.checkHeader(f, segmentMagic, first)
	if !errors.Is(err, header.ErrDamaged) && !vfs.Unreadable(err) {
		return err
	}
	if l.headers.add(first) {
		l.c.Odd(l.path(segmentName(first)), err.Error())
	}
	return nil
}

// headers is the set of segments with a damaged header.
type headers struct {
	mu    sync.Mutex
	first map[txn.ID]struct{}
}

// add adds a segment and reports whether it is new.
func (h *headers) add(first txn.ID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, known := h.first[first]; known {
		return false
	}
	if h.first == nil {
		h.first = map[txn.ID]struct{}{}
	}
	h.first[first] = struct{}{}
	return true
}

func (h *headers) drop(first txn.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.first, first)
}

func (h *headers) has(first txn.ID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, damaged := h.first[first]
	return damaged
}

// DamagedHeaders returns the first ID of each segment whose header is damaged. Rewrite
// repairs them.
func (l *Log) DamagedHeaders() []txn.ID {
	l.headers.mu.Lock()
	defer l.headers.mu.Unlock()
	return slices.Sorted(maps.Keys(l.headers.first))
}

// openIndex opens the index of a segment for reading, and counts its entries.
func (l *Log) openIndex(e Extent) (*openFile, index, error) {
	f, err := l.c.Files.acquire(l.path(indexName(e.First)), func(f vfs.File) error { return l.checkHeader(f, indexMagic, e.First) })
	if err != nil {
		return nil, index{}, err
	}
	x := index{f: f, n: e.entries}
	if x.n < 0 {
		size, err := f.Size()
		if err != nil || size < header.Size || (size-header.Size)%entrySize != 0 {
			l.c.Files.release(f)
			return nil, index{}, errors.Join(errIndex, err)
		}
		x.n = int((size - header.Size) / entrySize)
	}
	return f, x, nil
}

// size returns the offset where the records of a segment end.
func (e Extent) size(f vfs.File) (int64, error) {
	if e.Size > 0 {
		return e.Size, nil
	}
	return f.Size()
}
