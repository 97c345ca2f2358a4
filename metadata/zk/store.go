package zk

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	zookeeper "github.com/go-zookeeper/zk"

	"github.com/waltz-log/waltz/metadata"
)

// Store is one session with the metadata in ZooKeeper. It implements [metadata.Store].
type Store struct {
	o          Options
	acl        []zookeeper.ACL
	aclChecked atomic.Bool

	link  *link
	ctx   context.Context // ends with Close
	end   context.CancelFunc
	tasks sync.WaitGroup

	watches watches

	claiming  chan struct{}            // holds a token while an announced key is changed
	announced map[string]*announcement // by key; guarded by claiming
}

var _ metadata.Store = (*Store)(nil)

// Open returns a store without waiting for ZooKeeper. The error is about the options. Calls
// wait until there is a connection or their context ends.
func Open(o Options) (*Store, error) {
	o, err := o.filled()
	if err != nil {
		return nil, err
	}
	s := &Store{
		o: o, acl: o.acl(zookeeper.PermAll),
		claiming: make(chan struct{}, 1), announced: map[string]*announcement{},
	}
	s.watches.init()
	if s.link, err = newLink(o, &s.watches); err != nil {
		return nil, fmt.Errorf("open ZooKeeper metadata: %w", err)
	}
	s.ctx, s.end = context.WithCancel(context.Background())
	s.tasks.Go(s.renew)
	return s, nil
}

// Close implements [metadata.Store]. If ZooKeeper can't be reached, it takes up to a second,
// and the announced keys vanish when the session times out.
func (s *Store) Close() error {
	s.end()
	s.link.close()
	s.claiming <- struct{}{} // until no call of Announce starts a goroutine any more
	<-s.claiming
	s.tasks.Wait()
	return nil
}

// Get implements [metadata.Store].
func (s *Store) Get(ctx context.Context, key string) ([]byte, metadata.Version, error) {
	n, err := s.read(ctx, key)
	if err == nil && !n.isKey() {
		err = metadata.ErrNotFound
	}
	if err != nil {
		return nil, metadata.Absent, wrap("get", key, err)
	}
	s.checkACL(ctx, key)
	return n.value, metadata.Version(n.stat.Version), nil
}

// Set implements [metadata.Store].
func (s *Store) Set(ctx context.Context, key string, value []byte, version metadata.Version) (metadata.Version, error) {
	err := errors.Join(check(ctx, key), metadata.CheckValue(value))
	value = slices.Clone(value) // it may be sent after ctx has ended
	switch {
	case err != nil:
	case version == metadata.Absent:
		version, err = 0, s.create(ctx, key, value, zookeeper.FlagPersistent)
	default:
		version, err = s.replace(ctx, key, value, version)
	}
	return version, wrap("set", key, err)
}

// Delete implements [metadata.Store].
func (s *Store) Delete(ctx context.Context, key string, version metadata.Version) error {
	err := check(ctx, key)
	if err == nil {
		err = s.remove(ctx, key, version)
	}
	return wrap("delete", key, err)
}

// List implements [metadata.Store].
func (s *Store) List(ctx context.Context, key string) ([]string, error) {
	if err := check(ctx, key); err != nil {
		return nil, wrap("list", key, err)
	}
	names, err := s.children(ctx, s.o.node(key))
	slices.Sort(names)
	return names, wrap("list", key, err)
}

// children returns the names directly below a node. If there is no such node, there are none.
func (s *Store) children(ctx context.Context, at string) ([]string, error) {
	names, err := repeat(ctx, s.link, func(c *zookeeper.Conn) ([]string, error) {
		names, _, err := c.Children(at)
		return names, err
	})
	if errors.Is(err, zookeeper.ErrNoNode) {
		return nil, nil
	}
	return names, err
}

// node is what ZooKeeper has at one path. The zero value stands for nothing.
type node struct {
	value []byte
	stat  *zookeeper.Stat
}

// isKey reports whether the node has the value of a key. A node without data is only there for
// the keys below it.
func (n node) isKey() bool { return n.stat != nil && n.stat.DataLength > 0 }

// read reads the node of a key. The server that answers may be behind the others, so
// [conn.Write] tells it to catch up first. If there is no node, the result is the zero node.
func (s *Store) read(ctx context.Context, key string) (node, error) {
	if err := check(ctx, key); err != nil {
		return node{}, err
	}
	n, err := repeat(ctx, s.link, func(c *zookeeper.Conn) (n node, err error) {
		n.value, n.stat, err = c.Get(s.o.node(key))
		return n, err
	})
	if errors.Is(err, zookeeper.ErrNoNode) {
		return node{}, nil
	}
	return n, err
}

// stat reads a node without its value, from whichever server answers. If there is no node, the
// result is the zero node.
func (s *Store) stat(ctx context.Context, at string) (node, error) {
	return repeat(ctx, s.link, func(c *zookeeper.Conn) (n node, err error) {
		exists, stat, err := c.Exists(at)
		if exists {
			n.stat = stat
		}
		return n, err
	})
}

// create makes a key that does not exist.
func (s *Store) create(ctx context.Context, key string, value []byte, flags int32) error {
	for {
		if err := s.makeParent(ctx, path.Dir(s.o.node(key))); err != nil {
			return err
		}
		_, err := change(ctx, s.link, func(c *zookeeper.Conn) (string, error) {
			return c.Create(s.o.node(key), value, flags, s.acl)
		})
		switch {
		case errors.Is(err, zookeeper.ErrNoNode):
			continue // the parent has just vanished
		case !errors.Is(err, zookeeper.ErrNodeExists):
			return err
		}
		n, err := s.read(ctx, key)
		switch {
		case err != nil:
			return err
		case n.isKey():
			return metadata.ErrVersion
		case n.stat != nil && n.stat.NumChildren > 0:
			return metadata.ErrNested
		}
		err = s.removeNode(ctx, s.o.node(key), anyVersion) // it was a parent
		if err != nil && !errors.Is(err, zookeeper.ErrNoNode) && !errors.Is(err, zookeeper.ErrNotEmpty) {
			return err
		}
	}
}

// makeParent makes a node and those above it, if they don't exist.
func (s *Store) makeParent(ctx context.Context, at string) error {
	if at == "/" {
		return nil
	}
	n, err := s.stat(ctx, at)
	switch {
	case err != nil:
		return err
	case n.isKey() && len(at) > len(s.o.Root):
		return metadata.ErrNested
	case n.stat != nil:
		return nil
	}
	for {
		if err := s.makeParent(ctx, path.Dir(at)); err != nil {
			return err
		}
		_, err = repeat(ctx, s.link, func(c *zookeeper.Conn) (string, error) {
			return c.CreateContainer(at, nil, zookeeper.FlagContainer, s.o.parentACL(at))
		})
		if errors.Is(err, zookeeper.ErrNodeExists) {
			return nil
		}
		if !errors.Is(err, zookeeper.ErrNoNode) {
			return err
		}
	}
}

// replace changes the value of a key that has the given version.
func (s *Store) replace(ctx context.Context, key string, value []byte, version metadata.Version) (metadata.Version, error) {
	if !possible(version) {
		return version, metadata.ErrVersion
	}
	stat, err := change(ctx, s.link, func(c *zookeeper.Conn) (*zookeeper.Stat, error) {
		return c.Set(s.o.node(key), value, int32(version))
	})
	switch {
	case errors.Is(err, zookeeper.ErrNoNode), errors.Is(err, zookeeper.ErrBadVersion):
		return version, metadata.ErrVersion
	case errors.Is(err, zookeeper.ErrNoAuth):
		if n, readErr := s.read(ctx, key); readErr == nil && !n.isKey() {
			return version, metadata.ErrVersion // a parent can't get a value
		}
	}
	if err != nil {
		return version, err
	}
	return metadata.Version(stat.Version), nil
}

// possible reports whether a key can have a version. ZooKeeper takes -1 for any version.
func possible(version metadata.Version) bool { return version >= 0 && version <= math.MaxInt32 }

// remove deletes a key that has the given version, and the parents that it leaves empty.
func (s *Store) remove(ctx context.Context, key string, version metadata.Version) error {
	if !possible(version) {
		n, err := s.read(ctx, key)
		switch {
		case err != nil:
			return err
		case n.isKey():
			return metadata.ErrVersion
		}
		return metadata.ErrNotFound
	}
	err := s.removeNode(ctx, s.o.node(key), int32(version))
	switch {
	case errors.Is(err, zookeeper.ErrNoNode), errors.Is(err, zookeeper.ErrNotEmpty): // a parent is not a key
		return metadata.ErrNotFound
	case errors.Is(err, zookeeper.ErrBadVersion):
		return metadata.ErrVersion
	case err == nil:
		s.tidy(ctx, path.Dir(s.o.node(key)))
	}
	return err
}

// tidy deletes a parent and those above it, as far as they are empty. Should it fail,
// ZooKeeper deletes them later.
func (s *Store) tidy(ctx context.Context, parent string) {
	for len(parent) > len(s.o.Root) && s.removeNode(ctx, parent, anyVersion) == nil {
		parent = path.Dir(parent)
	}
}

const anyVersion = -1

func (s *Store) removeNode(ctx context.Context, at string, version int32) error {
	_, err := change(ctx, s.link, func(c *zookeeper.Conn) (struct{}, error) {
		return struct{}{}, c.Delete(at, version)
	})
	return err
}

// check checks the context and the key, as every call does first.
func check(ctx context.Context, key string) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return metadata.CheckKey(key)
}

func wrap(op, key string, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, zookeeper.ErrNoAuth) {
		err = fmt.Errorf("%w: want the user and password with which the cluster was created", err)
	}
	return &metadata.KeyError{Op: op, Key: key, Err: err}
}
