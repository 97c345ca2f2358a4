package storage

import (
	"fmt"
	"io"

	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
)

// ClusterKey returns the key of the cluster that the storage in a folder belongs to, or ""
// if there is no storage in the folder yet. It needs only Dir and FS of the options.
func ClusterKey(o Options) (string, error) {
	key, _, err := o.folder().identity()
	if err != nil {
		return "", fmt.Errorf("storage folder %s: %w", o.Dir, err)
	}
	return key, nil
}

// Reserve makes a folder, if there is none, and locks it for this process. It is for a
// process that does not know yet which cluster its storage will belong to, and so can't call
// Open. The process learns at once if the folder can't be made, or if it is in use
// ([ErrLocked]). Close the returned lock before you call Open. Reserve needs only Dir and FS
// of the options.
func Reserve(o Options) (io.Closer, error) {
	f := o.folder()
	if err := f.fs.MkdirAll(f.dir); err != nil {
		return nil, fmt.Errorf("make storage folder: %w", err)
	}
	return f.lock()
}

func (o Options) folder() *folder {
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	return &folder{fs: o.FS, dir: o.Dir, cluster: o.ClusterKey}
}

// ClusterKey returns the key of the cluster that the storage belongs to.
func (s *Storage) ClusterKey() string { return s.o.ClusterKey }

// Start returns a random number that was drawn when the storage was opened. The identity of
// each replica has it.
func (s *Storage) Start() session.Start { return s.start }
