package retention

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/metadata"
)

// askMax is how long a storage node may take to tell its version.
const askMax = 2 * time.Second

// Nodes tells which storage nodes a server has, and what they can do.
type Nodes struct {
	// Names has the nodes that the metadata may not list.
	Names []string
	// Protocol returns the highest version of the protocol that a node speaks.
	Protocol func(ctx context.Context, name string) (int, error)
}

// upgrade returns nil once all servers and storage nodes can trim, and the metadata's format keeps
// older servers from starting.
func upgrade(ctx context.Context, store metadata.Store, nodes Nodes) error {
	ctx, cancel := context.WithTimeout(ctx, loadMax)
	defer cancel()
	raised, err := metadata.FormatRaised(ctx, store)
	if err != nil {
		return err
	}
	servers, err := oldServers(ctx, store)
	if err != nil {
		return err
	}
	storages, err := oldNodes(ctx, store, nodes, raised)
	if err != nil {
		return err
	}
	if err := waitForUpgrade(slices.Concat(servers, storages)); err != nil || raised {
		return err
	}
	if err := metadata.RaiseFormat(ctx, store); err != nil {
		return err
	}
	return checkServers(ctx, store) // one may have started just before
}

// checkServers returns an error unless all running servers can trim.
func checkServers(ctx context.Context, store metadata.Store) error {
	old, err := oldServers(ctx, store)
	if err != nil {
		return err
	}
	return waitForUpgrade(old)
}

func waitForUpgrade(old []string) error {
	if len(old) == 0 {
		return nil
	}
	return &waitError{Upgrade, fmt.Errorf("these must run a release that can trim: %s", strings.Join(old, ", "))}
}

func oldServers(ctx context.Context, store metadata.Store) (old []string, _ error) {
	entries, err := metadata.ListServerEntries(ctx, store)
	if err != nil {
		return nil, fmt.Errorf("list the servers: %w", err)
	}
	for _, e := range entries {
		if e.Protocol < version.Trims {
			old = append(old, "server "+e.Name)
		}
	}
	return old, nil
}

// oldNodes describes the storage nodes that can't trim. A node that does not answer is among them,
// unless the format was raised before: one failed node must not fill the disks of the others.
func oldNodes(ctx context.Context, store metadata.Store, nodes Nodes, raised bool) ([]string, error) {
	names, err := metadata.StorageNames(ctx, store)
	if err != nil {
		return nil, fmt.Errorf("list the storage nodes: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	var (
		asking sync.WaitGroup
		mu     sync.Mutex
		old    = map[string]bool{}
	)
	for _, name := range slices.Concat(names, nodes.Names) {
		asking.Go(func() {
			protocol, err := nodes.Protocol(ctx, name)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil && !raised:
				old["storage node "+name+" (it does not answer)"] = true
			case err == nil && protocol < version.Trims:
				old["storage node "+name] = true
			}
		})
	}
	asking.Wait()
	return slices.Sorted(maps.Keys(old)), nil
}
