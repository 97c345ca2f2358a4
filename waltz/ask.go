package waltz

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/proto/clientpb"
)

const (
	// describeTimeout limits how long the router waits for one server, which may be dead, or for
	// the transport to find others.
	describeTimeout = 3 * time.Second
	// askNext is how long the router waits for one server before it asks the next one, too.
	askNext = 200 * time.Millisecond
)

// description is what one server says about the log.
type description struct {
	*clientpb.DescribeResponse
	wire.Roster
	server string
	err    error
}

// ask asks the servers until one answers. If none does, it looks for others.
func (r *router) ask(ctx context.Context) (*description, error) {
	servers := r.servers()
	d, err := r.askAll(ctx, servers)
	if d != nil || r.c.transport.Find == nil || err != nil && ctx.Err() != nil {
		return d, err
	}
	finding, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	found, findErr := r.c.transport.Find(finding)
	if findErr == nil && len(found) == 0 {
		findErr = errors.New("none is running")
	}
	if findErr != nil {
		return nil, errors.Join(err, fmt.Errorf("find the log's servers: %w", findErr))
	}
	r.named = found
	others := slices.DeleteFunc(slices.Clone(found), func(s string) bool { return slices.Contains(servers, s) })
	if len(others) == 0 {
		return nil, err
	}
	return r.askAll(ctx, others)
}

// askAll asks one server after the other. It does not wait long for each, and takes the first answer.
//
// A server that is cut off from the metadata may name older owners than the client knows. Such an
// answer counts only if there is no newer one.
func (r *router) askAll(ctx context.Context, servers []string) (*description, error) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan *description, len(servers))
	var errs []error
	var old *description
	for asked, ended := 0, 0; ended < len(servers); {
		if asked < len(servers) {
			addr := servers[(r.turn+asked)%len(servers)]
			if api, err := r.api(addr); err != nil {
				answers <- &description{server: addr, err: err}
			} else {
				asking.Go(func() { answers <- r.askOne(ctx, addr, api) })
			}
			asked++
		}
		var impatient <-chan time.Time
		if asked < len(servers) || old != nil {
			impatient = time.After(askNext)
		}
		select {
		case <-impatient:
			if asked == len(servers) && old != nil {
				return old, nil
			}
		case d := <-answers:
			ended++
			switch {
			case d.err != nil:
				errs = append(errs, d.err)
				r.closeSpare(d.server) // the next one connects at once
			case d.Changes < 0 || d.Changes >= r.changes:
				r.turn = slices.Index(servers, d.server)
				return d, nil
			case old == nil || d.Changes > old.Changes:
				old = d
			}
		}
	}
	r.turn++
	if old != nil {
		return old, nil
	}
	return nil, errors.Join(errs...)
}

// servers returns all servers that may know the answer.
func (r *router) servers() []string {
	r.c.mu.Lock()
	defer r.c.mu.Unlock()
	servers := slices.Clone(r.named)
	for _, addr := range slices.Concat(slices.Sorted(maps.Keys(r.c.links)), r.running) {
		if !slices.Contains(servers, addr) {
			servers = append(servers, addr)
		}
	}
	return servers
}

// askOne asks one server. It may be called concurrently.
func (r *router) askOne(ctx context.Context, addr string, api clientpb.WaltzClient) *description {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	var header metadata.MD
	d, err := api.Describe(ctx, &clientpb.DescribeRequest{}, grpc.Header(&header))
	switch want := r.wantedKey(); {
	case ctx.Err() != nil:
		err = fmt.Errorf("%w: no answer in time", ErrUnavailable)
	case err != nil:
		err = callError(err)
	case want != "" && d.GetClusterKey() != want:
		err = otherClusterError(ctx, api, want, d.GetClusterKey())
	default:
		err = r.checkDescription(d)
	}
	if err != nil {
		return &description{server: addr, err: r.about(addr, err)}
	}
	return &description{DescribeResponse: d, Roster: wire.RosterOf(header), server: addr}
}

// wantedKey returns the key of the only log that the client may use, or "" if any will do.
func (r *router) wantedKey() string {
	return cmp.Or(r.c.cluster.key, r.c.opts.ClusterKey, r.addressedKey())
}

// addressedKey returns the key of the log that the address names, or "" if it names only servers.
func (r *router) addressedKey() string {
	if r.c.transport.LogID == nil {
		return ""
	}
	return r.c.transport.LogID()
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

// api returns the API of a server, over its link if there is one, and otherwise over a spare
// connection.
func (r *router) api(addr string) (clientpb.WaltzClient, error) {
	r.c.mu.Lock()
	l := r.c.links[addr]
	r.c.mu.Unlock()
	if l != nil {
		return l.api, nil
	}
	if r.spares[addr] == nil {
		conn, err := r.c.dialServer(addr)
		if err != nil {
			return nil, fmt.Errorf("connect to %s: %w", addr, err)
		}
		r.spares[addr] = conn
	}
	return clientpb.NewWaltzClient(r.spares[addr]), nil
}

func (r *router) closeSpare(addr string) {
	if conn := r.spares[addr]; conn != nil {
		r.c.closeLater(conn)
		delete(r.spares, addr)
	}
}

// checkDescription refuses an answer that can't be right.
func (r *router) checkDescription(d *clientpb.DescribeResponse) error {
	switch known := r.c.cluster.partitions; {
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
