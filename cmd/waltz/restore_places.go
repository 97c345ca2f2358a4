package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/backup/restore"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
	"github.com/waltz-log/waltz/storage"
)

// restoreFolder restores into the folder of an embedded log. Package embedded describes its layout.
func restoreFolder(ctx context.Context, cmd *invocation, dir, name string, o restore.Options) (_ restore.Result, err error) {
	if err := (vfs.OS{}).MkdirAll(dir); err != nil {
		return restore.Result{}, fmt.Errorf("make folder %s: %w", dir, err)
	}
	lock, err := vfs.OS{}.Lock(filepath.Join(dir, "LOCK"))
	if errors.Is(err, vfs.ErrLocked) {
		return restore.Result{}, fmt.Errorf("%w: folder %s is in use by %s: choose an empty one", restore.ErrOccupied, dir, vfs.Holder(err))
	}
	if err != nil {
		return restore.Result{}, fmt.Errorf("lock folder %s: %w", dir, err)
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	storageDir, metadataDir := filepath.Join(dir, "storage"), filepath.Join(dir, "metadata")
	if _, err := os.Stat(filepath.Join(metadataDir, local.FileName)); errors.Is(err, fs.ErrNotExist) && isFolder(storageDir) {
		return restore.Result{}, fmt.Errorf("%w: %w, or choose an empty folder", restore.ErrOccupied, &embedded.NoMetadataError{Dir: dir})
	}
	m, err := local.Open(local.Options{Dir: metadataDir})
	if err != nil {
		return restore.Result{}, err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	o.Metadata, o.Storages = m, folderStorages{storage.Options{Dir: storageDir, Logger: cmd.logger}}
	o.Founding = metadata.Founding{
		Cluster: metadata.NewCluster(name, o.Backup.Partitions), Targets: slices.Repeat([][]string{{"local"}}, o.Backup.Partitions),
	}
	return restore.Run(ctx, o)
}

// folderStorages is the only storage of an embedded log.
type folderStorages struct{ o storage.Options }

func (f folderStorages) ClusterKey(context.Context, string) (string, error) {
	return storage.ClusterKey(f.o)
}

func (f folderStorages) Join(ctx context.Context, _, clusterKey string) (restore.Storage, error) {
	f.o.ClusterKey = clusterKey
	s, err := storage.Open(ctx, f.o)
	if err != nil {
		return nil, err
	}
	return creatingStorage{s}, nil
}

// creatingStorage creates a replica when it is opened.
type creatingStorage struct{ *storage.Storage }

func (s creatingStorage) Open(ctx context.Context, m session.Open) (session.Promise, error) {
	if _, err := s.CreateReplica(ctx, m.Partition); err != nil {
		return session.Promise{}, err
	}
	return s.Storage.Open(ctx, m)
}

// restoreCluster restores into running storage nodes and the metadata that the flags name.
func restoreCluster(ctx context.Context, cmd *invocation, f admin.Founding, o restore.Options) (_ restore.Result, err error) {
	f.Partitions = o.Backup.Partitions
	if o.Founding, err = f.Plan(); err != nil {
		return restore.Result{}, err
	}
	id, err := identity(cmd)
	if err != nil {
		return restore.Result{}, err
	}
	o.Storages = remoteStorages{f.Storages, storageclient.Options{CreateReplicas: true, Credentials: id.Credentials(), Logger: cmd.logger}}
	if o.Metadata, err = openMetadata(cmd, nil); err != nil {
		return restore.Result{}, err
	}
	defer func() { err = errors.Join(err, o.Metadata.Close()) }()
	if _, err := admin.Find(ctx, o.Metadata); err != nil && !errors.Is(err, metadata.ErrNotFound) {
		return restore.Result{}, err // it says so if the metadata does not answer
	}
	return restore.Run(ctx, o)
}

// remoteStorages are the storage nodes of a cluster.
type remoteStorages struct {
	all []metadata.Storage
	o   storageclient.Options
}

// identifyMax is how long a storage node may take to say who it is.
const identifyMax = 30 * time.Second

func (r remoteStorages) options(name string) storageclient.Options {
	r.o.Name, r.o.Address = name, r.all[slices.IndexFunc(r.all, func(s metadata.Storage) bool { return s.Name == name })].Address
	return r.o
}

func (r remoteStorages) ClusterKey(ctx context.Context, name string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, identifyMax)
	defer cancel()
	o := r.options(name)
	who, err := storageclient.Identify(ctx, o)
	switch {
	case err != nil:
		return "", fmt.Errorf("ask storage %s: %w; all storage nodes must run during a restore", name, err)
	case who.Name != "" && who.Name != name:
		return "", fmt.Errorf("the storage node at %s is called %q, not %q: correct --storage", o.Address, who.Name, name)
	}
	return who.ClusterKey, nil
}

func (r remoteStorages) Join(_ context.Context, name, clusterKey string) (restore.Storage, error) {
	o := r.options(name)
	o.ClusterKey = clusterKey
	return storageclient.New(o)
}
