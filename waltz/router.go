package waltz

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/waltz-log/waltz/proto/clientpb"
)

// describeTimeout limits how long the router waits for one server, which may be dead, or for
// the transport to find others.
const describeTimeout = 3 * time.Second

// router finds out which server owns which partition. It asks again whenever somebody
// has reason to doubt the last answer (kick). Then it releases the appends that wait
// for an owner. If asking again does not help, it asks less and less often.
type router struct {
	c     *Client
	named []string      // the servers that the transport has named last
	wake  chan struct{} // has a token if the router must ask again
	turn  int           // number of the server that the next round asks first
	quiet bool          // the last round failed, and that was logged
}

func newRouter(c *Client) *router {
	return &router{c: c, named: c.transport.Addresses, wake: make(chan struct{}, 1)}
}

func (r *router) kick() { notify(r.wake) }

// notify puts a token into a channel of capacity 1, unless it has one.
func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func newBackOff() *backoff.ExponentialBackOff {
	return &backoff.ExponentialBackOff{
		InitialInterval: 10 * time.Millisecond, RandomizationFactor: 0.3, Multiplier: 1.7, MaxInterval: time.Second,
	}
}

// pause waits for the back-off's next interval, or until ctx ends.
func pause(ctx context.Context, b *backoff.ExponentialBackOff) error {
	t := time.NewTimer(b.NextBackOff())
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// start asks for the log's properties and the partitions' owners, and starts the
// router's goroutine.
func (r *router) start(ctx context.Context) error {
	b := newBackOff()
	b.Reset()
	var why error
	for {
		d, addr, err := r.ask(ctx)
		if err == nil {
			r.c.adopt(d)
			if err = r.install(d, addr); err == nil {
				r.quiet = false
				r.c.spawn(r.run)
				return nil
			}
		}
		if errors.Is(err, ErrOtherCluster) || errors.Is(err, errNotWaltz) || errors.Is(err, ErrTLS) {
			return err
		}
		if !r.quiet {
			r.quiet = true
			r.tellWaiting(ctx, err)
		}
		if why == nil || ctx.Err() == nil { // a try that was cut short says less than the one before
			why = err
		}
		if pause(ctx, b) != nil {
			return withTrouble(ctx.Err(), why)
		}
	}
}

// tellWaiting logs that Dial waits. If ctx ends soon, it leaves out why, because the error
// of Dial says it then. But if no server was found, only the reason says where Dial looks.
func (r *router) tellWaiting(ctx context.Context, why error) {
	log := r.c.log.With("servers", r.named)
	if end, ends := ctx.Deadline(); ends && time.Until(end) < outageEvery && len(r.named) > 0 {
		log.Warn("no server answers yet, trying again", "until", end)
		return
	}
	log.Warn("no server answers yet, trying again", "error", why)
}

// doubtful is how soon after an answer somebody must doubt it so that another server is asked
// first. The one that answered may be cut off from the metadata, and not know the new owners.
const doubtful = time.Second

func (r *router) run() {
	b := newBackOff()
	b.Reset()
	var answered time.Time
	for {
		select {
		case <-r.c.ctx.Done():
			return
		case <-r.wake:
		}
		if time.Since(answered) < doubtful {
			r.turn++
		}
		r.round()
		answered = time.Now()
		if pause(r.c.ctx, b) != nil {
			return
		}
		if r.c.stalled() > 0 {
			r.kick()
		} else if len(r.wake) == 0 {
			b.Reset()
		}
	}
}

// round asks once. It logs when trouble begins and when it ends.
func (r *router) round() {
	d, addr, err := r.ask(r.c.ctx)
	if err == nil {
		err = r.install(d, addr)
	}
	if (err != nil) == r.quiet || r.c.ctx.Err() != nil {
		return
	}
	r.quiet = err != nil
	if err != nil {
		r.c.log.Warn("can't find out which servers own the partitions, trying again", "error", err)
	} else {
		r.c.log.Info("found out again which servers own the partitions", "server", addr)
	}
}

// ask asks one server after the other until one answers. If none does, it looks for others.
func (r *router) ask(ctx context.Context) (*clientpb.DescribeResponse, string, error) {
	servers := r.servers()
	d, addr, err := r.askAll(ctx, servers)
	if d != nil || r.c.transport.Find == nil || err != nil && ctx.Err() != nil {
		return d, addr, err
	}
	finding, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	found, findErr := r.c.transport.Find(finding)
	if findErr == nil && len(found) == 0 {
		findErr = errors.New("none is running")
	}
	if findErr != nil {
		return nil, "", errors.Join(err, fmt.Errorf("find the log's servers: %w", findErr))
	}
	r.named = found
	others := slices.DeleteFunc(slices.Clone(found), func(s string) bool { return slices.Contains(servers, s) })
	if len(others) == 0 {
		return nil, "", err
	}
	return r.askAll(ctx, others)
}

// askAll asks each of the servers until one answers.
func (r *router) askAll(ctx context.Context, servers []string) (*clientpb.DescribeResponse, string, error) {
	var errs []error
	for i := range servers {
		addr := servers[(r.turn+i)%len(servers)]
		d, err := r.askOne(ctx, addr)
		if err == nil {
			r.turn += i
			return d, addr, nil
		}
		errs = append(errs, err)
		if errors.Is(err, ErrOtherCluster) || ctx.Err() != nil {
			break
		}
	}
	r.turn++
	return nil, "", errors.Join(errs...)
}

// servers returns all servers that may know the answer.
func (r *router) servers() []string {
	servers := slices.Clone(r.named)
	r.c.mu.Lock()
	defer r.c.mu.Unlock()
	for addr := range r.c.links {
		if !slices.Contains(servers, addr) {
			servers = append(servers, addr)
		}
	}
	return servers
}

func (r *router) askOne(ctx context.Context, addr string) (*clientpb.DescribeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	api, done, err := r.api(addr)
	if err != nil {
		return nil, err
	}
	defer done()
	d, err := api.Describe(ctx, &clientpb.DescribeRequest{})
	if ctx.Err() != nil {
		return nil, r.about(addr, fmt.Errorf("%w: no answer in time", ErrUnavailable))
	}
	if err != nil {
		return nil, r.about(addr, callError(err))
	}
	if err := r.checkDescription(d); err != nil {
		return nil, r.about(addr, err)
	}
	return d, nil
}

// about adds the name of the server to an error. It doesn't if a scheme has its own
// way to a single server. Then the name means nothing to the user, and the error has
// the log's address already.
func (r *router) about(addr string, err error) error {
	if t := r.c.transport; t.Dial != nil && len(t.Addresses) == 1 {
		return err
	}
	return fmt.Errorf("ask %s about the log: %w", addr, err)
}

// api returns the API of a server, over its link if there is one. Otherwise it makes
// a connection, which the returned function closes.
func (r *router) api(addr string) (clientpb.WaltzClient, func(), error) {
	r.c.mu.Lock()
	l := r.c.links[addr]
	r.c.mu.Unlock()
	if l != nil {
		return l.api, func() {}, nil
	}
	conn, err := r.c.dialServer(addr)
	if err != nil {
		return nil, nil, fmt.Errorf("connect to %s: %w", addr, err)
	}
	return clientpb.NewWaltzClient(conn), func() { _ = conn.Close() }, nil
}

// checkDescription refuses the answer of another log, and one that can't be right.
func (r *router) checkDescription(d *clientpb.DescribeResponse) error {
	want := r.c.cluster.key
	if want == "" {
		want = r.c.opts.ClusterKey
	}
	switch known := r.c.cluster.partitions; {
	case want != "" && d.GetClusterKey() != want:
		return fmt.Errorf("%w: want %s, found %s", ErrOtherCluster, want, d.GetClusterKey())
	case d.GetPartitions() < 1 || d.GetPartitions() > partitionsMax:
		return fmt.Errorf("wrong answer from the server: the log has %d partitions", d.GetPartitions())
	case known != 0 && known != int(d.GetPartitions()):
		return fmt.Errorf("wrong answer from the server: the log has %d partitions, but it had %d before", d.GetPartitions(), known)
	case len(d.GetOwners()) != 0 && len(d.GetOwners()) != int(d.GetPartitions()):
		return fmt.Errorf("wrong answer from the server: it names owners for %d partitions, but the log has %d", len(d.GetOwners()), d.GetPartitions())
	case len(d.GetCommitted()) > int(d.GetPartitions()):
		return fmt.Errorf("wrong answer from the server: it names high-water marks for %d partitions, but the log has %d", len(d.GetCommitted()), d.GetPartitions())
	}
	return nil
}

// partitionsMax limits how much memory a wrong answer can make the client allocate.
const partitionsMax = 1 << 20

// install stores the answer. answering is the server that gave it.
func (r *router) install(d *clientpb.DescribeResponse, answering string) error {
	owners := d.GetOwners()
	if len(owners) == 0 {
		owners = slices.Repeat([]string{answering}, int(d.GetPartitions()))
	}
	if err := r.c.addLinks(owners); err != nil {
		return err
	}
	for p, mark := range d.GetCommitted() {
		r.c.learn(Partition(p), ID(mark)) // before the first append to it is encoded
	}
	r.c.described(answering, int(d.GetProtocol()))
	owned := r.c.route(owners)
	if hook := r.c.opts.Hooks.Routed; hook != nil {
		hook(owned, len(owners))
	}
	return nil
}
