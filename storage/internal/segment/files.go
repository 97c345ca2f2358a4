package segment

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/base/vfs"
)

// Files is a cache of files that are open for reading. All partitions of a storage share
// it.
type Files struct {
	fs  vfs.FS
	max int

	mu   sync.Mutex
	open map[string]*openFile
	tick uint64 // grows with each use of a file
	gone uint64 // how often drop was called

	writing atomic.Int64 // number of segments that are open for writing, each with its index
}

// openFile is an open file, with the number of its readers in refs.
type openFile struct {
	vfs.File
	path string
	refs int
	used uint64 // tick of the last use
	gone bool   // dropped or evicted; the last reader closes it
}

// NewFiles returns an empty cache that keeps up to limit files open. There may be more
// while all of them are being read.
func NewFiles(fsys vfs.FS, limit int) *Files {
	return &Files{fs: fsys, max: limit, open: map[string]*openFile{}}
}

// acquire returns a file that is already open, or opens it. It calls check for each file
// that it opens. The caller must call release when it no longer needs the file.
func (c *Files) acquire(path string, check func(vfs.File) error) (*openFile, error) {
	f, gone := c.lookup(path)
	if f != nil {
		return f, nil
	}
	raw, err := c.fs.Open(path)
	if err != nil {
		return nil, err
	}
	if err := check(raw); err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.open[path]; f != nil { // another reader has opened it at the same time
		f.refs++
		return f, raw.Close()
	}
	c.tick++
	f = &openFile{File: raw, path: path, refs: 1, used: c.tick}
	if c.gone != gone { // it may have been removed or replaced since, so nobody else gets it
		f.gone = true
		return f, nil
	}
	c.open[path] = f
	c.evictLocked()
	return f, nil
}

// lookup returns the file if it is open, and the current value of gone.
func (c *Files) lookup(path string) (*openFile, uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.open[path]
	if f != nil {
		c.tick++
		f.refs, f.used = f.refs+1, c.tick
	}
	return f, c.gone
}

func (c *Files) release(f *openFile) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f.refs--; f.refs == 0 && f.gone {
		_ = f.Close() // only read
	}
}

// evictLocked closes the file that was not used for the longest time, if too many are open.
func (c *Files) evictLocked() {
	if len(c.open) <= c.max {
		return
	}
	var oldest *openFile
	for _, f := range c.open {
		if f.refs == 0 && (oldest == nil || f.used < oldest.used) {
			oldest = f
		}
	}
	if oldest != nil {
		c.dropLocked(oldest)
	}
}

// drop removes a file from the cache. Call it after the file was removed or replaced.
// Then no new reader gets the old file under this name.
func (c *Files) drop(path string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gone++
	if f := c.open[path]; f != nil {
		c.dropLocked(f)
	}
}

func (c *Files) dropLocked(f *openFile) {
	delete(c.open, f.path)
	if f.gone = true; f.refs == 0 {
		_ = f.Close() // only read
	}
}

// Close closes all files. A file that is being read is closed when its last reader has finished.
func (c *Files) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, f := range c.open {
		c.dropLocked(f)
	}
}
