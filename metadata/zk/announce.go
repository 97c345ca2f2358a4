package zk

import (
	"context"
	"errors"
	"slices"

	zookeeper "github.com/go-zookeeper/zk"

	"github.com/waltz-log/waltz/metadata"
)

// announcement is a key that this Store has announced: an ephemeral node, which ZooKeeper
// deletes with the session that made it. The goroutine keep makes it again in the next
// session.
type announcement struct {
	key     string
	lost    chan struct{}
	value   []byte // guarded by claiming, like session
	session int64  // in which the node was made
}

// Announce implements [metadata.Store].
func (s *Store) Announce(ctx context.Context, key string, value []byte, version metadata.Version) (<-chan struct{}, error) {
	lost, err := s.announce(ctx, key, value, version)
	return lost, wrap("announce", key, err)
}

func (s *Store) announce(ctx context.Context, key string, value []byte, version metadata.Version) (<-chan struct{}, error) {
	if err := errors.Join(check(ctx, key), metadata.CheckValue(value)); err != nil {
		return nil, err
	}
	select {
	case s.claiming <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	defer func() { <-s.claiming }()
	if s.ctx.Err() != nil {
		return nil, metadata.ErrClosed
	}
	a := &announcement{key: key, value: slices.Clone(value), session: s.link.conn.SessionID(), lost: make(chan struct{})}
	if err := s.claim(ctx, a, version); err != nil {
		return nil, err
	}
	if before := s.announced[key]; before != nil {
		before.value, before.session = a.value, a.session
		return before.lost, nil
	}
	signals, err := s.watches.add(s.ctx, s.o.node(key))
	if err != nil {
		return nil, err
	}
	s.announced[key] = a
	s.tasks.Go(func() { s.keep(a, signals) })
	return a.lost, nil
}

// claim makes the node of an announced key, or replaces the node that has the given version.
// The caller must hold claiming.
func (s *Store) claim(ctx context.Context, a *announcement, version metadata.Version) error {
	if version == metadata.Absent {
		return s.create(ctx, a.key, a.value, zookeeper.FlagEphemeral)
	}
	n, err := s.readOwn(ctx, a.key, version)
	switch {
	case err != nil:
		return err
	case !n.isKey() || metadata.Version(n.stat.Version) != version:
		return metadata.ErrVersion
	case n.stat.EphemeralOwner == s.link.conn.SessionID():
		_, err := s.replace(ctx, a.key, a.value, version)
		return err
	}
	_, err = change(ctx, s.link, func(c *zookeeper.Conn) ([]zookeeper.MultiResponse, error) {
		return c.Multi(
			&zookeeper.DeleteRequest{Path: s.o.node(a.key), Version: n.stat.Version},
			&zookeeper.CreateRequest{Path: s.o.node(a.key), Data: a.value, Acl: s.acl, Flags: zookeeper.FlagEphemeral},
		)
	})
	if errors.Is(err, zookeeper.ErrNoNode) || errors.Is(err, zookeeper.ErrBadVersion) {
		return metadata.ErrVersion
	}
	return err
}

// readOwn returns the node of an announced key, perhaps without its value. If the server shows it as this session's,
// with the expected version, the trip to the leader is saved. Should that server be behind, a change of the node
// fails for its version, and the watch fires.
func (s *Store) readOwn(ctx context.Context, key string, version metadata.Version) (node, error) {
	n, err := s.stat(ctx, s.o.node(key))
	if err != nil {
		return n, err
	}
	if n.isKey() && n.stat.EphemeralOwner == s.link.conn.SessionID() {
		if version == anyVersion || metadata.Version(n.stat.Version) == version {
			return n, nil
		}
	}
	return s.read(ctx, key)
}

// keep makes the node of an announced key again whenever it has vanished, until another Store
// has the key or this one is closed.
func (s *Store) keep(a *announcement, signals <-chan struct{}) {
	defer close(a.lost)
	for range signals {
		kept, err := s.restore(a)
		if err == nil && !kept {
			s.o.Logger.Error("another process has taken a key that this one had announced", "key", a.key)
			return
		}
		if err != nil && s.ctx.Err() == nil {
			s.o.Logger.Error("can't announce a key again", "key", a.key, "error", err)
		}
	}
}

// restore makes sure that the node of an announced key is there. It returns false if the node
// belongs to another Store.
func (s *Store) restore(a *announcement) (kept bool, err error) {
	s.claiming <- struct{}{}
	defer func() { <-s.claiming }()
	for {
		n, err := s.readOwn(s.ctx, a.key, anyVersion)
		if err != nil {
			return true, err
		}
		version := metadata.Absent
		if n.isKey() {
			switch n.stat.EphemeralOwner {
			case s.link.conn.SessionID():
				a.session = n.stat.EphemeralOwner
				return true, nil
			case a.session: // it is over, and ZooKeeper is about to delete its nodes
				version = metadata.Version(n.stat.Version)
			default:
				delete(s.announced, a.key)
				return false, nil
			}
		}
		err = s.claim(s.ctx, a, version)
		if err != nil && !errors.Is(err, metadata.ErrVersion) && !errors.Is(err, metadata.ErrUnknown) {
			return true, err
		}
	}
}
