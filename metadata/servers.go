package metadata

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
)

// Server is one running server of the cluster. Clients and the other servers find it by
// this entry, which vanishes when the server ends.
type Server struct {
	Name    string `json:"name"`              // at any time, each server has its own
	Address string `json:"address"`           // host:port at which clients and other servers reach it
	Leaving bool   `json:"leaving,omitempty"` // it is being stopped, and must not get partitions
}

// ServerEntry is all that a running server says about itself.
type ServerEntry struct {
	Server
	Report *Report `json:"report,omitempty"` // nil if the server's release makes no reports
	// Protocol is the highest version of the protocol that the server speaks. Releases below
	// version 4 leave it out.
	Protocol int `json:"protocol,omitempty"`
	// Release is the server's version. Releases before 0.6.0 leave it out.
	Release string `json:"release,omitempty"`
	// RoundTrip is about how long the server waits for the database of a log in PostgreSQL, or 0 if that is not known.
	RoundTrip time.Duration `json:"round_trip,omitempty"`
}

// ReportVersion is the format of the reports that this release writes and understands.
const ReportVersion = 1

// Report says which storages and servers a server reaches. The controller gives partitions to
// the servers that can serve them, according to the reports of all.
type Report struct {
	Version  int              `json:"version"`
	Storages map[string]Reach `json:"storages,omitempty"` // by name
	Servers  map[string]Reach `json:"servers,omitempty"`  // by name; those that are ReachSound are left out
	Problem  string           `json:"problem,omitempty"`  // for people: why a storage is not reached
}

// Reach says how well a server reaches a storage or another server.
type Reach string

// The values of Reach, from the best to the worst.
const (
	ReachSound     Reach = "sound"     // it answers
	ReachProbation Reach = "probation" // it answers, but was silent not long ago
	ReachUnsure    Reach = "unsure"    // its answer is late, or it has only just begun to answer again
	ReachSilent    Reach = "silent"    // it does not answer
)

// ErrServerName: another running server has the same name.
var ErrServerName = errors.New("another running server has this name")

// Check returns an error if a server can't be announced with its name and address.
func (s Server) Check() error {
	if err := errors.Join(checkName(s.Name), checkAddress(s.Address)); err != nil {
		return fmt.Errorf("server %q: %w", s.Name, err)
	}
	return nil
}

// AnnounceServer adds a server, or changes its entry, until the store is closed. The caller
// must listen at the server's address already. So an entry with the same name and address can
// only come from an earlier run of the same server, and is replaced at once.
//
// [ErrServerName] means that the entry has another address. If that server has died, its
// entry vanishes by itself after a few seconds.
//
// The channel is closed when another server has taken the name, or when the store was closed.
func AnnounceServer(ctx context.Context, s Store, server Server) (lost <-chan struct{}, err error) {
	return AnnounceServerEntry(ctx, s, ServerEntry{Server: server})
}

// AnnounceServerEntry is [AnnounceServer] with a report.
func AnnounceServerEntry(ctx context.Context, s Store, server ServerEntry) (lost <-chan struct{}, err error) {
	if err := server.Check(); err != nil {
		return nil, err
	}
	value, err := json.Marshal(server)
	if err != nil {
		return nil, &KeyError{Op: "encode", Key: ServerKey(server.Name), Err: err}
	}
	for tries := 1; ; tries++ {
		held, version, err := load[Server](ctx, s, ServerKey(server.Name))
		if err != nil && !errors.Is(err, ErrNotFound) {
			return nil, err
		}
		if err == nil && held.Address != server.Address {
			return nil, fmt.Errorf("announce server %q at %s: %w, at %s", server.Name, server.Address, ErrServerName, held.Address)
		}
		lost, err := s.Announce(ctx, ServerKey(server.Name), value, version)
		if !errors.Is(err, ErrVersion) && !errors.Is(err, ErrUnknown) || tries == announceTries {
			return lost, err
		}
		if retry.Sleep(ctx, time.Duration(tries)*announcePause) != nil {
			return nil, err
		}
	}
}

// A store that refuses a change for a reason of its own, such as a quota, may only say that the
// outcome is unknown. So the tries are limited, and the pause between them grows.
const (
	announceTries = 8
	announcePause = 20 * time.Millisecond
)

// ListServers returns all running servers, sorted by name. To hear of changes, watch
// [ServersKey].
func ListServers(ctx context.Context, s Store) ([]Server, error) {
	return list[Server](ctx, s, ServersKey)
}

// ListServerEntries is [ListServers] with the reports.
func ListServerEntries(ctx context.Context, s Store) ([]ServerEntry, error) {
	return list[ServerEntry](ctx, s, ServersKey)
}
