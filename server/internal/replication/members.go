package replication

import (
	"context"

	"github.com/waltz-log/waltz/internal/core/session"
)

// memberInstaller is a storage that remembers the members of the session that a replica installs.
// The protocol does not need that. It tells an operator's commands which replicas the log can't do
// without, even when no server runs and the metadata is lost.
type memberInstaller interface {
	InstallAmong(ctx context.Context, m session.Install, members []string) error
}

// amongMembers is a storage whose Install names the members of the session, if it can.
type amongMembers struct {
	Storage
	s *Session
}

// Install implements Storage.
func (a amongMembers) Install(ctx context.Context, m session.Install) error {
	to, ok := a.Storage.(memberInstaller)
	if !ok {
		return a.Storage.Install(ctx, m)
	}
	a.s.mu.Lock()
	members := a.s.mu.leader.Members()
	a.s.mu.Unlock()
	return to.InstallAmong(ctx, m, members)
}
