package adminrpc

import (
	"cmp"
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/waltz-log/waltz/internal/admin"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/internal/txn"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/proto/serverpb"
)

// Servers asks all running servers of a cluster. It implements [admin.Leaders].
type Servers struct {
	Metadata    metadata.Store
	ClusterKey  string
	Credentials credentials.TransportCredentials
	AskMax      time.Duration // how long a server may take to answer; default 3 s
}

const askDefault = 3 * time.Second

// Leaders implements [admin.Leaders]. The error says that the servers are not known. A server that
// does not answer is listed with its problem.
func (s *Servers) Leaders(ctx context.Context) ([]admin.ServerStatus, map[txn.Partition]*admin.Leader, error) {
	servers, err := metadata.ListServers(ctx, s.Metadata)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(s.AskMax, askDefault))
	defer cancel()
	all, answers := make([]admin.ServerStatus, len(servers)), make([]*serverpb.LeadersResponse, len(servers))
	var wg sync.WaitGroup
	for i, one := range servers {
		all[i].Server = one
		wg.Go(func() {
			var err error
			if answers[i], err = s.ask(ctx, one.Address); err != nil {
				all[i].Problem = err.Error()
				return
			}
			all[i].Version = version.OfSender(answers[i])
		})
	}
	wg.Wait()
	leaders := map[txn.Partition]*admin.Leader{}
	for i, a := range answers {
		all[i].Partitions = len(a.GetLeaders())
		for _, l := range a.GetLeaders() {
			// While a partition moves, two servers may name it. The one with the open
			// session is right.
			if p := txn.Partition(l.GetPartition()); leaders[p] == nil || l.GetOpen() && l.GetSession() > int64(leaders[p].Session) {
				leaders[p] = leaderFrom(all[i].Name, l)
			}
		}
	}
	return all, leaders, nil
}

func (s *Servers) ask(ctx context.Context, address string) (*serverpb.LeadersResponse, error) {
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(s.Credentials), version.Announce())
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	a, err := serverpb.NewServerClient(conn).Leaders(ctx, &serverpb.LeadersRequest{ClusterKey: s.ClusterKey})
	if cause := secure.Cause(err); cause != nil {
		return nil, cause
	}
	return a, wire.Plain(err)
}

func leaderFrom(server string, l *serverpb.Leader) *admin.Leader {
	leader := &admin.Leader{
		Server: server, Open: l.GetOpen(), Session: txn.SessionID(l.GetSession()),
		HighWaterMark: txn.ID(l.GetHighWaterMark()), Problem: l.GetProblem(), Unfit: map[string]error{},
	}
	for _, u := range l.GetUnfit() {
		leader.Unfit[u.GetStorage()] = &unfitError{u.GetProblem(), u.GetGivenUp()}
	}
	return leader
}

// unfitError is the reason why a replica can't take part, as another server has told it.
type unfitError struct {
	text    string
	givenUp bool
}

func (e *unfitError) Error() string { return e.text }

// Is reports whether target is the kind of this error.
func (e *unfitError) Is(target error) bool {
	return e.givenUp && target == session.ErrGivenUp
}
