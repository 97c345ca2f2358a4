package pgdial

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/semaphore"

	"github.com/waltz-log/waltz/internal/sql/connlimit"
)

// patienceDefault is how long work waits for a connection of the process while the server refuses new ones.
const patienceDefault = 10 * time.Second

// ErrClosed means that the client was closed.
var ErrClosed = errors.New("the database was closed")

// Use says what a [Client] is for.
type Use struct {
	Name   string // follows "waltz" in application_name, unless the address has one
	Share  connlimit.Share
	Writes bool // see [primary.Options]
	// View says that it prepares statements on tables without their schema. No two such clients share a pool.
	View bool
	// Apart gives it a pool of its own in any case.
	Apart  bool
	Logger *slog.Logger // may be nil
}

// Client is the access of one part of a process to a database. Its methods may be called concurrently.
type Client struct {
	config Config
	use    Use
	name   string
	pool   *pool
	leave  []func()

	mu     sync.Mutex
	closed bool
	lent   sync.WaitGroup
}

// Open returns a client. It does not connect yet. The caller closes it.
func Open(config Config, use Use) *Client {
	c := &Client{config: config, use: use}
	c.name = cmp.Or(config.Pool.ConnConfig.RuntimeParams[nameSetting], "waltz "+use.Name)

	owner, leaveConnector := connectors.Use(Endpoint(config.Pool.ConnConfig), func() *connector { return new(connector) })
	use.Share.Total = config.total
	leaveLimit := owner.limit.Join(use.Share)
	r, leaveRoute := owner.routes.Use(config.routeKey, func() *route { return newRoute(owner, config) })
	r.setClient(c, true)

	key := poolKey{route: r, sessions: config.poolKey}
	create := func() *pool { return newPool(owner, r, config) }
	p, leavePool := owner.pools.Use(key, create)
	if use.Apart || use.View && !p.view.CompareAndSwap(nil, c) {
		leavePool()
		key.owner = c
		p, leavePool = owner.pools.Use(key, create)
		p.view.Store(c)
	}

	c.pool = p
	c.leave = []func(){leavePool, func() { r.setClient(c, false) }, leaveRoute, leaveLimit, leaveConnector}
	return c
}

// Close waits for the client's connections. It may be called twice.
func (c *Client) Close() {
	c.mu.Lock()
	again := c.closed
	c.closed = true
	c.mu.Unlock()

	c.lent.Wait()
	if again {
		return
	}

	if c.pool.view.Load() == c && !c.use.Apart {
		c.pool.conns.Reset() // the next view may have other tables with the same names
		c.pool.view.Store(nil)
	}
	for _, leave := range c.leave {
		leave()
	}
}

// Limit returns the limit of the process.
func (c *Client) Limit() *connlimit.Limit { return &c.pool.owner.limit }

// Pool returns the driver's pool, for its statistics and for tests.
func (c *Client) Pool() *pgxpool.Pool { return c.pool.conns }

// Group lends connections for one kind of work. Change its fields before the first use.
type Group struct {
	// Patience limits the wait for a connection of the process while the server refuses new ones.
	Patience time.Duration
	// Primary refuses a standby. It is for the classes of a log.
	Primary bool

	client   *Client
	class    connlimit.Class
	settings Settings
	places   *semaphore.Weighted
	waiting  *atomic.Int64 // for a place or a connection
}

// Group returns a group with at most so many connections, where 0 leaves only the limit of the process.
// Sessions that no pooler shares get the settings, and keep any others.
func (c *Client) Group(class connlimit.Class, most int, settings Settings) *Group {
	g := &Group{Patience: patienceDefault, client: c, class: class, settings: Settings{}, waiting: new(atomic.Int64)}
	g.places = semaphore.NewWeighted(int64(cmp.Or(most, poolMax)))
	maps.Copy(g.settings, settings)

	if c.use.View || class == connlimit.Control {
		g.settings[nameSetting] = c.name
	}
	if class >= connlimit.Work { // the statements of a log name their schema
		g.settings[pathSetting] = c.config.Path()
	}
	return g
}

// Contended reports whether others wait for a connection that this group could release.
func (g *Group) Contended() bool { return g.waiting.Load() > 0 || g.client.Limit().Contended() }

// Acquire waits for a connection. The caller releases it.
func (g *Group) Acquire(ctx context.Context) (*Conn, error) {
	g.waiting.Add(1)
	defer g.waiting.Add(-1)

	if err := g.admit(ctx); err != nil {
		return nil, err
	}

	p := g.client.pool
	standard, err := p.owner.take(ctx, p, g.Patience)
	if err != nil {
		g.dismiss()
		return nil, err
	}
	if g.class == connlimit.Control {
		p.kept.Add(1)
	}

	conn := &Conn{Conn: standard.Conn(), standard: standard, group: g, session: sessionOf(standard.Conn())}
	if err := conn.prepare(ctx); err != nil {
		conn.Drop()
		return nil, err
	}
	return conn, nil
}

func (g *Group) admit(ctx context.Context) error {
	c := g.client
	if err := g.places.Acquire(ctx, 1); err != nil {
		return err
	}
	if err := c.Limit().Acquire(ctx, g.class); err != nil {
		g.places.Release(1)
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		c.Limit().Release(g.class)
		g.places.Release(1)
		return ErrClosed
	}
	c.lent.Add(1)
	return nil
}

func (g *Group) dismiss() {
	g.client.Limit().Release(g.class)
	g.places.Release(1)
	g.client.lent.Done()
}
