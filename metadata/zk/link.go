package zk

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	zookeeper "github.com/go-zookeeper/zk"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/metadata"
)

// link is the connection of one Store to ZooKeeper, through all reconnects and sessions. It
// adds to the client library that every call ends with its context, and that calls wait
// while there is no connection.
type link struct {
	o       Options
	network *network
	watches *watches
	conn    *zookeeper.Conn
	events  <-chan zookeeper.Event // closed when all goroutines of conn have ended

	ctx    context.Context // ends with close
	cancel context.CancelFunc
	tasks  sync.WaitGroup
	room   chan struct{} // has a token for each call that the library works on
	hello  chan struct{} // has a token if there is a session, but the credentials were never sent

	changing atomic.Int32 // number of changes that wait for an answer

	mu         sync.Mutex
	closed     bool
	authorized bool          // the library knows the credentials, and sends them after each reconnect
	greeted    bool          // there is a connection with a session
	open       chan struct{} // closed while calls are possible
	opened     bool          // open is closed
}

// callsMax limits the calls that the library works on, including those that nobody waits for
// any more.
const callsMax = 1024

func newLink(o Options, w *watches) (*link, error) {
	l := &link{
		o: o, network: newNetwork(o), watches: w, authorized: o.User == "",
		room: make(chan struct{}, callsMax), hello: make(chan struct{}, 1), open: make(chan struct{}),
	}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	connected := l.open
	var err error
	l.conn, l.events, err = zookeeper.Connect(o.Servers, o.SessionTimeout,
		zookeeper.WithDialer(l.network.dial), zookeeper.WithHostProvider(l.network),
		zookeeper.WithEventCallback(l.event), zookeeper.WithLogger(printer{o.Logger}))
	if err != nil {
		return nil, err
	}
	l.tasks.Go(l.authorize)
	l.tasks.Go(func() { l.tellWaiting(connected) })
	return l, nil
}

// tellAfter is how long the first connection may take before the log says what does not answer.
const tellAfter = time.Second

// tellWaiting logs why there is no connection yet, if it takes long. The address may be wrong.
func (l *link) tellWaiting(connected <-chan struct{}) {
	select {
	case <-connected:
	case <-l.ctx.Done():
	case <-time.After(tellAfter):
		l.o.Logger.Warn("no ZooKeeper server answers yet, trying again", "servers", strings.Join(l.o.Servers, ","), "error", l.network.troubles())
	}
}

// printer passes on what the library says. None of it has a password.
type printer struct{ log *slog.Logger }

func (p printer) Printf(format string, args ...any) {
	p.log.Debug("ZooKeeper client: " + fmt.Sprintf(format, args...))
}

// event handles an event of the library, which waits meanwhile.
func (l *link) event(e zookeeper.Event) {
	if e.Type != zookeeper.EventSession {
		l.watches.changed(e.Path)
		return
	}
	switch e.State {
	case zookeeper.StateHasSession:
		l.network.greeted()
		l.greet(e.Server)
	case zookeeper.StateDisconnected:
		if l.shut() {
			l.o.Logger.Warn("lost the connection to ZooKeeper", "server", e.Server)
		}
	case zookeeper.StateExpired:
		l.network.Connected() // the server answered, so the next attempt need not wait
		l.o.Logger.Warn("the ZooKeeper session is over, making another one", "server", e.Server)
	}
}

// greet lets calls pass when there is a session. If ZooKeeper must be told the credentials
// first, authorize does the rest.
func (l *link) greet(server string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.greeted = true
	if l.authorized {
		l.openLocked(server)
	} else {
		parallel.Wake(l.hello)
	}
}

// authorize sends the credentials for the first time.
func (l *link) authorize() {
	for {
		select {
		case <-l.hello:
		case <-l.ctx.Done():
			return
		}
		err := l.conn.AddAuth("digest", []byte(l.o.User+":"+l.o.Password))
		l.mu.Lock()
		if err == nil && len(l.hello) == 0 { // else there is another connection, which has not got them
			l.authorized = true
			if l.greeted {
				l.openLocked(l.conn.Server())
			}
		}
		l.mu.Unlock()
	}
}

func (l *link) openLocked(server string) {
	if !l.opened {
		l.opened = true
		close(l.open)
		l.watches.lost()
		l.o.Logger.Info("connected to ZooKeeper", "server", server)
	}
}

// shut makes calls wait. It reports whether they could pass before.
func (l *link) shut() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.greeted = false
	if !l.opened {
		return false
	}
	l.opened, l.open = false, make(chan struct{})
	return !l.closed
}

// enter waits until a call is possible. The caller must call leave after the call.
func (l *link) enter(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	select {
	case l.room <- struct{}{}:
	case <-l.ctx.Done():
		return metadata.ErrClosed
	case <-ctx.Done():
		return l.unreachable(ctx)
	}
	for {
		open, err := l.start()
		if open == nil && err == nil {
			return nil
		}
		if err == nil {
			select {
			case <-open:
				continue
			case <-l.ctx.Done():
				err = metadata.ErrClosed
			case <-ctx.Done():
				err = l.unreachable(ctx)
			}
		}
		<-l.room
		return err
	}
}

// start counts a call that begins now. If calls must wait, it returns the channel to wait
// for.
func (l *link) start() (wait <-chan struct{}, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.closed:
		return nil, metadata.ErrClosed
	case !l.opened:
		return l.open, nil
	}
	l.tasks.Add(1)
	return nil, nil
}

func (l *link) leave() {
	<-l.room
	l.tasks.Done()
}

// unreachable says why a call has waited for a connection until ctx ended.
func (l *link) unreachable(ctx context.Context) error {
	err := fmt.Errorf("no connection to ZooKeeper at %s: %w", strings.Join(l.o.Servers, ","), context.Cause(ctx))
	if trouble := l.network.troubles(); trouble != nil {
		err = fmt.Errorf("%w (%w)", err, trouble)
	}
	return err
}

// close ends the session, and with it the keys that it has announced. It returns when all
// goroutines have ended.
func (l *link) close() {
	l.mu.Lock()
	l.closed = true
	opened := l.opened
	l.mu.Unlock()
	l.cancel()
	if !opened {
		l.network.close() // there is nobody to say goodbye to
	}
	l.conn.Close()
	l.network.close()
	for range l.events { // until the library has ended
	}
	l.tasks.Wait()
}

// change makes a request that changes something. The error is a [metadata.ErrUnknown] if the
// request was sent, and there was no answer of ZooKeeper to it.
func change[T any](ctx context.Context, l *link, f func(*zookeeper.Conn) (T, error)) (v T, err error) {
	if err := l.enter(ctx); err != nil {
		return v, err
	}
	l.changing.Add(1)
	defer l.changing.Add(-1)

	v, err = run(ctx, l, f)
	if err == nil || oneOf(err, refusals) {
		return v, err
	}
	if refused := unnamedRefusal(err); refused != nil {
		return v, refused
	}
	return v, fmt.Errorf("%w: %w", metadata.ErrUnknown, err)
}

// Codes of ZooKeeper's answers. From codeRefused down, they say that a request was not carried out.
const (
	codeRefused = -100
	codeQuota   = -125
)

// unnamedRefusal explains a refusal for which the library has only a number. For other errors, it returns nil.
func unnamedRefusal(err error) error {
	var code int
	if _, other := fmt.Sscanf(err.Error(), "unknown error: %d", &code); other != nil || code > codeRefused {
		return nil //nolint:nilerr // it is another error
	}
	if code == codeQuota {
		return errors.New("ZooKeeper refuses, because the cluster's quota is used up: raise it with setquota in zkCli.sh")
	}
	return fmt.Errorf("ZooKeeper refuses with code %d: see its log", code)
}

// repeat makes requests that may be made twice. It makes them again if the connection breaks.
func repeat[T any](ctx context.Context, l *link, f func(*zookeeper.Conn) (T, error)) (v T, err error) {
	for {
		if err := l.enter(ctx); err != nil {
			return v, err
		}
		v, err = run(ctx, l, f)
		if err == nil || !oneOf(err, breaks) {
			return v, err
		}
	}
}

// answerMax is how long a read waits before another server is tried. The library would wait for two
// thirds of the session timeout.
const answerMax = time.Second

// overdue leaves a server that has not answered a read, unless a change is in flight. The read may only
// be queued behind that change's slow disk, and leaving would make the change's outcome unknown.
func (l *link) overdue() {
	if l.changing.Load() == 0 {
		l.network.abandon()
	}
}

// run runs f and returns its result. If ctx ends first, f goes on until the library gives up.
func run[T any](ctx context.Context, l *link, f func(*zookeeper.Conn) (T, error)) (v T, err error) {
	type result struct {
		v   T
		err error
	}
	done := make(chan result, 1)
	go func() {
		defer l.leave()
		v, err := f(l.conn)
		done <- result{v, err}
	}()
	for {
		select {
		case r := <-done:
			return r.v, r.err
		case <-time.After(answerMax):
			l.overdue()
		case <-ctx.Done():
			return v, fmt.Errorf("ZooKeeper has not answered: %w", context.Cause(ctx))
		}
	}
}

var (
	// refusals are the answers after which nothing has changed.
	refusals = []error{
		zookeeper.ErrNoNode, zookeeper.ErrNodeExists, zookeeper.ErrBadVersion, zookeeper.ErrNotEmpty, zookeeper.ErrNoAuth,
		zookeeper.ErrNoChildrenForEphemerals, zookeeper.ErrInvalidACL, zookeeper.ErrInvalidPath, zookeeper.ErrBadArguments,
		zookeeper.ErrAuthFailed, zookeeper.ErrAPIError,
	}
	// breaks are the errors after which there is a new connection or session.
	breaks = []error{
		zookeeper.ErrConnectionClosed, zookeeper.ErrClosing, zookeeper.ErrNoServer, zookeeper.ErrSessionExpired, zookeeper.ErrSessionMoved,
	}
)

func oneOf(err error, all []error) bool {
	return slices.ContainsFunc(all, func(one error) bool { return errors.Is(err, one) })
}
