package server

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/waltz-log/waltz/metadata"
)

// knownCluster is what a server remembers of its cluster's metadata. With it, the server can tell
// lost metadata from metadata that says "none". All methods may be called concurrently.
type knownCluster struct {
	store metadata.Store
	key   string

	founded    atomic.Bool                         // the metadata was seen to have this cluster
	remembered atomic.Pointer[[]metadata.Ancestor] // nil until they were read
}

// check returns an error if the metadata has lost the cluster, or has another one.
func (k *knownCluster) check(ctx context.Context) error {
	c, err := metadata.LoadCluster(ctx, k.store)
	switch {
	case errors.Is(err, metadata.ErrNotFound) && !k.founded.Load():
		return nil
	case errors.Is(err, metadata.ErrNotFound):
		return errors.New("the metadata has lost the cluster: keep this server running, and restore or rebuild the metadata")
	case err != nil:
		return err
	case c.Key != k.key:
		return fmt.Errorf("the metadata has the cluster with key %q, and this server belongs to %q", c.Key, k.key)
	}
	k.founded.Store(true)
	return nil
}

// ancestors returns the ancestors of the log. They never change, so it reads them only once.
func (k *knownCluster) ancestors(ctx context.Context) ([]metadata.Ancestor, error) {
	if all := k.remembered.Load(); all != nil {
		return *all, nil
	}
	all, err := metadata.LoadAncestors(ctx, k.store)
	if err != nil {
		return nil, err
	}
	if err := k.check(ctx); err != nil {
		return nil, err
	}
	if k.founded.Load() {
		k.remembered.Store(&all)
	}
	return all, nil
}
