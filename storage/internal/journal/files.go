package journal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage/internal/header"
)

const (
	fileSuffix    = ".journal"
	damagedSuffix = ".damaged"
	fillName      = "fill.tmp"
)

// FileName returns the name of a journal file.
func FileName(number uint64) string { return fmt.Sprintf("%016d%s", number, fileSuffix) }

// parseName returns the number in the name of a journal file. It returns false for other
// names.
func parseName(name string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, fileSuffix)
	if !ok || len(digits) != 16 {
		return 0, false
	}
	n, err := strconv.ParseUint(digits, 10, 64)
	return n, err == nil && n > 0
}

// listFiles returns the numbers of the journal files in a folder, in order.
func listFiles(fsys vfs.FS, dir string) ([]uint64, error) {
	names, err := fsys.List(dir)
	if err != nil {
		return nil, err
	}
	var numbers []uint64
	for _, name := range names {
		if n, ok := parseName(name); ok {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}

// fileHeader returns the first block of a journal file.
func fileHeader(cluster string, number uint64) []byte {
	return header.Header{Magic: fileMagic, Cluster: cluster, Number: number}.Encode(Block)
}

// checkHeader reads and verifies the first block of a journal file.
func checkHeader(f vfs.File, cluster string, number uint64) error {
	b := make([]byte, Block)
	switch err := vfs.ReadFull(f, b, 0); {
	case errors.Is(err, io.EOF), errors.Is(err, vfs.ErrBadSector):
		return fmt.Errorf("%w: %w", header.ErrDamaged, err)
	case err != nil:
		return err
	}
	h, err := header.Decode(b, fileMagic, cluster)
	if err != nil {
		return err
	}
	if h.Number != number {
		return fmt.Errorf("%w: it has number %d, but the file name has another", header.ErrDamaged, h.Number)
	}
	return nil
}

// ClusterKey returns the cluster key of the journal in a folder. It takes the key from
// the first file whose header is undamaged. If there is no journal, it returns "".
func ClusterKey(fsys vfs.FS, dir string) (string, error) {
	numbers, err := listFiles(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	for _, n := range numbers {
		f, err := fsys.Open(path.Join(dir, FileName(n)))
		if err != nil {
			return "", err
		}
		b := make([]byte, Block)
		_, err = f.ReadAt(b, 0)
		if err = errors.Join(err, f.Close()); err != nil {
			continue
		}
		if h, err := header.Parse(b, fileMagic); err == nil {
			return h.Cluster, nil
		}
	}
	return "", err
}

// ReadBody reads n bytes of a journal file, usually a frame whose place Replay has
// reported. The caller must verify them. If the disk has lost them, the error wraps
// vfs.ErrBadSector.
func ReadBody(fsys vfs.FS, dir string, at Place, n int) ([]byte, error) {
	f, err := fsys.Open(path.Join(dir, FileName(at.File)))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b := make([]byte, n)
	if err := vfs.ReadFull(f, b, at.Offset); err != nil {
		return nil, fmt.Errorf("read journal file %d at %d: %w", at.File, at.Offset, err)
	}
	return b, nil
}
