package embedded

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"

	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
	"github.com/waltz-log/waltz/storage"
)

const (
	storageName = "local" // name of the storage in the metadata
	lockName    = "LOCK"
	metadataDir = "metadata"
	storageDir  = "storage"
)

// folder is what a running log uses of its folder.
type folder struct {
	lock      io.Closer
	metadata  *local.Store
	storage   *storage.Storage
	cluster   metadata.Cluster
	origin    origin
	retention metadata.Retention
}

// openFolder locks the folder, opens or creates the log in it, and opens the storage.
func openFolder(ctx context.Context, o Options) (_ *folder, err error) {
	f := &folder{}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.close())
		}
	}()
	if err := f.take(o); err != nil {
		return nil, err
	}
	if f.metadata, err = local.Open(local.Options{FS: o.FS, Dir: path.Join(o.Dir, metadataDir)}); err != nil {
		return nil, err
	}
	if f.cluster, err = loadOrCreate(ctx, f.metadata, o); err != nil {
		return nil, err
	}
	if f.origin, err = loadOrigin(ctx, f.metadata); err != nil {
		return nil, err
	}
	if f.storage, err = openStorage(ctx, o, f.cluster); err != nil {
		return nil, err
	}
	if err := recoverRetention(ctx, o, f.metadata, f.storage); err != nil {
		return nil, err
	}
	if o.AcceptLoss {
		if err := acceptLoss(ctx, o, f.metadata, f.storage); err != nil {
			return nil, err
		}
	}
	if err := checkStorage(ctx, o, f.metadata, f.storage); err != nil {
		return nil, err
	}
	if f.retention, err = f.setRetention(ctx, o); err != nil {
		return nil, err
	}
	return f, nil
}

// take creates the folder if necessary, and locks it.
func (f *folder) take(o Options) (err error) {
	if o.Mode == OpenExisting {
		if _, err := o.FS.Stat(path.Join(o.Dir, metadataDir)); errors.Is(err, fs.ErrNotExist) {
			return &NoLogError{Dir: o.Dir}
		}
	}
	if err := checkOwner(o.Dir, os.Geteuid()); err != nil {
		return err
	}
	if err := o.FS.MkdirAll(o.Dir); err != nil {
		return fmt.Errorf("make folder %s: %w", o.Dir, err)
	}
	if err := hasMetadata(o); err != nil {
		return err
	}
	f.lock, err = o.FS.Lock(path.Join(o.Dir, lockName))
	if errors.Is(err, vfs.ErrLocked) {
		return &LockedError{Dir: o.Dir, Err: err}
	}
	if err != nil {
		return fmt.Errorf("lock folder %s: %w", o.Dir, err)
	}
	return nil
}

// hasMetadata refuses a folder that has a storage but no metadata. A new log there
// would have another identity than the storage.
func hasMetadata(o Options) error {
	_, err := o.FS.Stat(path.Join(o.Dir, storageDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if _, err := o.FS.Stat(path.Join(o.Dir, metadataDir, local.FileName)); errors.Is(err, fs.ErrNotExist) {
		return &NoMetadataError{Dir: o.Dir}
	}
	return nil
}

// loadOrCreate reads the identity of the log. If there is no log, it creates one.
func loadOrCreate(ctx context.Context, m metadata.Store, o Options) (metadata.Cluster, error) {
	c, err := metadata.LoadCluster(ctx, m)
	switch {
	case errors.Is(err, metadata.ErrNotFound):
		return create(ctx, m, o)
	case err != nil:
		return c, err
	case o.Mode == CreateNew:
		return c, &LogExistsError{Dir: o.Dir}
	case o.Partitions != 0 && o.Partitions != c.Partitions:
		return c, &PartitionsError{Dir: o.Dir, Have: c.Partitions, Asked: o.Partitions}
	}
	return c, nil
}

func create(ctx context.Context, m metadata.Store, o Options) (metadata.Cluster, error) {
	if err := metadata.CheckNotRestoring(ctx, m); err != nil {
		return metadata.Cluster{}, err
	}
	if o.Mode == OpenExisting {
		return metadata.Cluster{}, &NoLogError{Dir: o.Dir}
	}
	c := metadata.NewCluster(o.ClusterName, max(o.Partitions, partitionsDefault))
	asked := originOf(o)
	if err := checkNewRetention(ctx, asked.complete(o), c); err != nil {
		return c, err
	}
	if err := asked.save(ctx, m); err != nil {
		return c, err
	}
	if err := metadata.Create(ctx, m, c, []string{storageName}); err != nil {
		return c, err
	}
	o.Logger.Info("log created", "dir", o.Dir, "cluster", c.Name, "key", c.Key, "partitions", c.Partitions)
	return c, nil
}

// close closes everything. It releases the lock last.
func (f *folder) close() error {
	var errs []error
	if f.storage != nil {
		errs = append(errs, f.storage.Close())
	}
	if f.metadata != nil {
		errs = append(errs, f.metadata.Close())
	}
	if f.lock != nil {
		errs = append(errs, f.lock.Close())
	}
	return errors.Join(errs...)
}
