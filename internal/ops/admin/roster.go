package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/metadata"
)

// roster has the servers that a cluster should have. A server's own entry vanishes with it, so
// without the roster nobody would miss it. Only the status reads it: it decides nothing about
// partitions.
type roster struct {
	FormatVersion int               `json:"format_version"`
	Servers       []metadata.Server `json:"servers"` // sorted by name
}

const (
	rosterKey     = "roster"
	rosterVersion = 1
)

// loadRoster reads the roster and its version. If there is none yet, it is empty.
func loadRoster(ctx context.Context, m metadata.Store) (r roster, version metadata.Version, err error) {
	data, version, err := m.Get(ctx, rosterKey)
	if errors.Is(err, metadata.ErrNotFound) {
		return roster{FormatVersion: rosterVersion}, metadata.Absent, nil
	}
	if err != nil {
		return r, version, err
	}
	if err := json.Unmarshal(data, &r); err != nil {
		return r, version, &metadata.KeyError{Op: "decode", Key: rosterKey, Err: err}
	}
	return r, version, nil
}

// save writes the roster if it still has the given version. It leaves a newer format alone.
func (r roster) save(ctx context.Context, m metadata.Store, version metadata.Version) error {
	if r.FormatVersion > rosterVersion {
		return fmt.Errorf("list of servers: %w", metadata.ErrNewerFormat)
	}
	data, err := json.Marshal(r)
	if err == nil {
		_, err = m.Set(ctx, rosterKey, data, version)
	}
	return err
}

// missing returns the servers of the roster that are not running. One whose address another server has
// now was renamed, and is not missed.
func (r roster) missing(running []metadata.Server) []metadata.Server {
	return slices.DeleteFunc(slices.Clone(r.Servers), func(known metadata.Server) bool {
		return slices.ContainsFunc(running, func(s metadata.Server) bool { return s.Name == known.Name || s.Address == known.Address })
	})
}

// with returns the roster with the running servers. Each one that is new replaces one that is missing.
// So the roster does not grow where servers get another name at each start.
func (r roster) with(running []metadata.Server) roster {
	missing := r.missing(running)
	next := roster{FormatVersion: r.FormatVersion}
	for _, s := range running {
		known := slices.ContainsFunc(r.Servers, func(k metadata.Server) bool { return s.Name == k.Name || s.Address == k.Address })
		if !known && len(missing) > 0 {
			missing = missing[1:]
		}
		next.Servers = append(next.Servers, metadata.Server{Name: s.Name, Address: s.Address})
	}
	next.Servers = append(next.Servers, missing...)
	slices.SortFunc(next.Servers, func(a, b metadata.Server) int { return strings.Compare(a.Name, b.Name) })
	return next
}

// ForgetServer implements [Operator].
func (c *Cluster) ForgetServer(ctx context.Context, name string) error {
	named := func(s metadata.Server) bool { return s.Name == name }
	return compareAndSet("the list of servers", func() error {
		r, version, err := loadRoster(ctx, c.Metadata)
		if err != nil {
			return err
		}
		running, err := metadata.ListServers(ctx, c.Metadata)
		switch {
		case err != nil:
			return err
		case slices.ContainsFunc(running, named):
			return refusef("server %s is running, or has died only seconds ago: stop it, and wait until waltz cluster status shows it as stopped", name)
		case !slices.ContainsFunc(r.Servers, named):
			return invalidf("the cluster knows no server %q; waltz cluster status shows the names", name)
		}
		r.Servers = slices.DeleteFunc(r.Servers, named)
		if err := r.save(ctx, c.Metadata, version); err != nil {
			return err
		}
		c.logger().Info("server forgotten", "server", name)
		return nil
	})
}
