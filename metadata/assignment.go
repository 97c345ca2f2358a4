package metadata

import (
	"context"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Assignment says which server owns each partition. It is written by the servers' controller.
// It decides who opens a partition next, not who may append: that is the store session.
type Assignment struct {
	// Servers has the address of each server that is named below. So servers and clients
	// can still reach a server whose own entry has just vanished.
	Servers    map[string]string `json:"servers"`
	Partitions []Owner           `json:"partitions"` // by number
}

// Owner is the part of an assignment for one partition.
type Owner struct {
	Server     string `json:"server,omitempty"` // empty if no server was there
	Generation int64  `json:"generation"`       // each change of Server raises it
	From       string `json:"from,omitempty"`   // the owner before, which hands the partition over
	Prefer     string `json:"prefer,omitempty"` // the server that an operator wants as the owner
	// Fallback has the operator's next choices, in order, with commas between them. It is a string so that
	// owners can be compared. An older release drops it when it writes the assignment, and keeps Prefer.
	Fallback string `json:"fallback,omitempty"`
}

// Choices returns the servers that an operator wants as the owner, the first choice first.
func (o Owner) Choices() []string {
	return strings.FieldsFunc(o.Prefer+","+o.Fallback, func(r rune) bool { return r == ',' })
}

// Address returns the address of a partition's owner, or "" if there is none.
func (a Assignment) Address(p txn.Partition) string {
	if int(p) >= len(a.Partitions) {
		return ""
	}
	return a.Servers[a.Partitions[p].Server]
}

// AssignmentKey is the key of the assignment.
const AssignmentKey = "assignment"

// LoadAssignment reads the assignment and its version. If there is none yet, it returns an
// empty one and [Absent].
func LoadAssignment(ctx context.Context, s Store) (Assignment, Version, error) {
	return loadOr(ctx, s, AssignmentKey, Assignment{})
}

// SaveAssignment changes the assignment, if it still has the given version. Otherwise it
// returns [ErrVersion].
func SaveAssignment(ctx context.Context, s Store, a Assignment, version Version) (Version, error) {
	version, err := save(ctx, s, AssignmentKey, a, version)
	if err != nil {
		return version, fmt.Errorf("assign partitions: %w", err)
	}
	return version, nil
}
