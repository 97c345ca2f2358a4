package waltztest

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/proto/clientpb"
)

// proxy is a server between the client and the node. It passes everything on, except
// where a fault says otherwise.
type proxy struct {
	clientpb.UnimplementedWaltzServer
	node   clientpb.WaltzClient
	faults *faults
}

// startProxy serves the proxy on a listener in memory.
func (l *Log) startProxy(node *embedded.Waltz) {
	conn, err := grpc.NewClient("passthrough:///node",
		grpc.WithContextDialer(node.Dial), grpc.WithTransportCredentials(insecure.NewCredentials()), version.Announce(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(messageMax), grpc.MaxCallSendMsgSize(messageMax)))
	if err != nil {
		l.t.Fatalf("waltztest: %v", err)
	}
	srv := grpc.NewServer(grpc.MaxRecvMsgSize(messageMax), grpc.MaxSendMsgSize(messageMax),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true})) // or it hangs up on an idle client
	clientpb.RegisterWaltzServer(srv, &proxy{node: clientpb.NewWaltzClient(conn), faults: l.faults})
	served := make(chan error, 1)
	go func() { served <- srv.Serve(l.memory) }()
	l.t.Cleanup(func() {
		srv.Stop()
		if err := <-served; !errors.Is(err, grpc.ErrServerStopped) { // a short test can end before Serve begins
			l.check(err)
		}
		l.faults.tasks.Wait()
		l.check(conn.Close())
	})
}

// messageMax is so large that only the node's own limit matters.
const messageMax = 1 << 30

func (p *proxy) Describe(ctx context.Context, r *clientpb.DescribeRequest) (*clientpb.DescribeResponse, error) {
	d, err := p.node.Describe(ctx, r)
	if err == nil {
		d.Owners = nil // so the client sends everything to this proxy
	}
	return d, err
}

func (p *proxy) HighWaterMark(ctx context.Context, r *clientpb.HighWaterMarkRequest) (*clientpb.HighWaterMarkResponse, error) {
	return p.node.HighWaterMark(ctx, r)
}

func (p *proxy) At(ctx context.Context, r *clientpb.AtRequest) (*clientpb.AtResponse, error) {
	return p.node.At(ctx, r)
}

func (p *proxy) DeclareKinds(ctx context.Context, r *clientpb.DeclareKindsRequest) (*clientpb.DeclareKindsResponse, error) {
	return p.node.DeclareKinds(ctx, r)
}

func (p *proxy) Kinds(ctx context.Context, r *clientpb.KindsRequest) (*clientpb.KindsResponse, error) {
	return p.node.Kinds(ctx, r)
}

func (p *proxy) Declarations(ctx context.Context, r *clientpb.DeclarationsRequest) (*clientpb.DeclarationsResponse, error) {
	return p.node.Declarations(ctx, r)
}

func (p *proxy) ReplaceDeclarations(ctx context.Context, r *clientpb.ReplaceDeclarationsRequest) (*clientpb.ReplaceDeclarationsResponse, error) {
	return p.node.ReplaceDeclarations(ctx, r)
}

func (p *proxy) Retention(ctx context.Context, r *clientpb.RetentionRequest) (*clientpb.RetentionResponse, error) {
	return p.node.Retention(ctx, r)
}

func (p *proxy) Ancestors(ctx context.Context, r *clientpb.AncestorsRequest) (*clientpb.AncestorsResponse, error) {
	return p.node.Ancestors(ctx, r)
}

func (p *proxy) ArchiveReport(ctx context.Context, r *clientpb.ArchiveReportRequest) (*clientpb.ArchiveReportResponse, error) {
	return p.node.ArchiveReport(ctx, r)
}

func (p *proxy) ImportIndex(ctx context.Context, r *clientpb.ImportIndexRequest) (*clientpb.ImportIndexResponse, error) {
	return p.node.ImportIndex(ctx, r)
}

func (p *proxy) Read(r *clientpb.ReadRequest, to grpc.ServerStreamingServer[clientpb.ReadResponse]) error {
	from, err := p.node.Read(to.Context(), r)
	if err != nil {
		return err
	}
	return forward(from, to)
}

// forward passes on the messages of a stream until it ends.
func forward[M any](from grpc.ServerStreamingClient[M], to grpc.ServerStreamingServer[M]) error {
	for {
		m, err := from.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := to.Send(m); err != nil {
			return err
		}
	}
}

func (p *proxy) Subscribe(r *clientpb.SubscribeRequest, to grpc.ServerStreamingServer[clientpb.SubscribeResponse]) error {
	from, err := p.node.Subscribe(to.Context(), r)
	if err != nil {
		return err
	}
	for {
		m, err := from.Recv()
		if err != nil {
			return err
		}
		if err := p.faults.waitForFeed(to.Context()); err != nil {
			return err
		}
		if err := to.Send(m); err != nil {
			return err
		}
	}
}

func (p *proxy) Reserve(r *clientpb.ReserveRequest, to grpc.ServerStreamingServer[clientpb.ReserveResponse]) error {
	if err := p.faults.wait(to.Context(), time.Now()); err != nil { // so that it overtakes no append
		return err
	}
	from, err := p.node.Reserve(to.Context(), r)
	if err != nil {
		return err
	}
	return forward(from, to)
}

// relay is one append stream. It passes the client's transactions up to the node, and
// the answers down. Each transaction goes up in a message of its own. If a fault
// leaves one out, the following ones have other numbers at the node than at the
// client.
type relay struct {
	p    *proxy
	down grpc.BidiStreamingServer[clientpb.AppendRequest, clientpb.AppendResponse]
	up   grpc.BidiStreamingClient[clientpb.AppendRequest, clientpb.AppendResponse]
	came chan arrival                  // received from the client, not processed yet
	sent chan flight                   // sent to the node, in order; not answered yet
	out  chan *clientpb.AppendResponse // answers for the client; one goroutine sends them
}

// flight is a transaction that was sent to the node.
type flight struct {
	upSeq, downSeq uint64
	fault          fault
}

// inFlightMax limits the transactions of one client that have no answer. Further ones
// wait.
const inFlightMax = 1 << 16

// errCut returns the error of a connection that a fault has broken.
func errCut() error { return status.Error(codes.Unavailable, "waltztest: connection cut") }

func (p *proxy) Append(down grpc.BidiStreamingServer[clientpb.AppendRequest, clientpb.AppendResponse]) error {
	ctx, cancel := context.WithCancel(down.Context())
	defer cancel()
	up, err := p.node.Append(ctx)
	if err != nil {
		return err
	}
	if err := version.Tell(down); err != nil { // the node is of this release, too
		return err
	}
	r := &relay{p: p, down: down, up: up, sent: make(chan flight, inFlightMax), out: make(chan *clientpb.AppendResponse, 64)}
	r.came = make(chan arrival, inFlightMax)
	ended := make(chan error, 3)
	p.faults.tasks.Go(func() { ended <- r.receive(ctx) })
	p.faults.tasks.Go(func() { ended <- r.send(ctx) })
	p.faults.tasks.Go(func() { ended <- r.answer(ctx) })
	for {
		select {
		case m := <-r.out:
			if err := down.Send(m); err != nil {
				return err
			}
		case err := <-ended:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// arrival is a group of transactions from the client, and when it arrived. The time
// is needed so that each group is delayed by itself, and the delays don't add up.
type arrival struct {
	group *clientpb.AppendRequest
	at    time.Time
}

// receive receives groups from the client.
func (r *relay) receive(ctx context.Context) error {
	for {
		group, err := r.down.Recv()
		if err != nil {
			return err
		}
		select {
		case r.came <- arrival{group, time.Now()}:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// send passes groups to the node, until a fault breaks the connection.
func (r *relay) send(ctx context.Context) error {
	seq := uint64(0)
	for {
		var a arrival
		select {
		case a = <-r.came:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := r.p.faults.wait(ctx, a.at); err != nil {
			return err
		}
		for i, tx := range a.group.GetTransactions() {
			passed, err := r.one(ctx, flight{upSeq: seq, downSeq: a.group.GetFirstSeq() + uint64(i)}, a.group.GetClusterKey(), tx)
			if err != nil {
				return err
			}
			if passed {
				seq++
			}
		}
	}
}

// one applies a transaction's fault. It reports whether the transaction was sent to
// the node.
func (r *relay) one(ctx context.Context, f flight, key string, tx *clientpb.Transaction) (bool, error) {
	f.fault = r.p.faults.next(tx.GetResend())
	switch f.fault.kind {
	case requestLost:
		return false, errCut()
	case refused:
		return false, r.refuse(ctx, f.downSeq, tx, f.fault)
	case held:
		r.p.faults.tasks.Go(func() { r.hold(ctx, f, key, tx) })
		return false, nil
	}
	return true, r.pass(ctx, f, key, tx)
}

// hold lets a transaction arrive again when it is released.
func (r *relay) hold(ctx context.Context, f flight, key string, tx *clientpb.Transaction) {
	close(f.fault.hold.arrived)
	select {
	case <-f.fault.hold.released:
	case <-ctx.Done():
		return
	}
	select {
	case r.came <- arrival{&clientpb.AppendRequest{FirstSeq: f.downSeq, ClusterKey: key, Transactions: []*clientpb.Transaction{tx}}, time.Now()}:
	case <-ctx.Done():
	}
}

func (r *relay) pass(ctx context.Context, f flight, key string, tx *clientpb.Transaction) error {
	select {
	case r.sent <- f:
	case <-ctx.Done():
		return ctx.Err()
	}
	return r.up.Send(&clientpb.AppendRequest{FirstSeq: f.upSeq, ClusterKey: key, Transactions: []*clientpb.Transaction{tx}})
}

// refuse answers instead of the node. A lock conflict names the node's last committed
// transaction, unless the test has named one.
func (r *relay) refuse(ctx context.Context, seq uint64, tx *clientpb.Transaction, f fault) error {
	id := int64(f.id)
	if !f.named {
		mark, err := r.p.node.HighWaterMark(ctx, &clientpb.HighWaterMarkRequest{Partition: tx.GetPartition()})
		if err != nil {
			return err
		}
		id = mark.GetHighWaterMark()
	}
	return r.give(ctx, &clientpb.AppendResponse{Refused: []*clientpb.Refused{{
		Seq: seq, Reason: clientpb.Reason(f.reason), TransactionId: id, Message: "as the test asked for",
	}}})
}

func (r *relay) give(ctx context.Context, m *clientpb.AppendResponse) error {
	select {
	case r.out <- m:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// answer receives the node's answers, which come in any order. It replaces the node's
// number of each transaction by the client's.
func (r *relay) answer(ctx context.Context) error {
	flights := map[uint64]flight{}
	for {
		m, err := r.up.Recv()
		if err != nil {
			return err
		}
		out := &clientpb.AppendResponse{}
		for _, c := range m.GetCommitted() {
			for i := range uint64(c.GetCount()) {
				f := r.take(flights, c.GetFirstSeq()+i)
				if f.fault.kind == answerLost {
					return errCut()
				}
				out.Committed = append(out.Committed, &clientpb.Committed{
					FirstSeq: f.downSeq, Count: 1, Partition: c.GetPartition(), FirstId: c.GetFirstId() + int64(i),
					Contended: c.GetContended(), Stamp: c.GetStamp(),
				})
			}
		}
		for _, c := range m.GetRefused() {
			f := r.take(flights, c.GetSeq())
			if f.fault.kind == answerLost {
				return errCut()
			}
			c.Seq = f.downSeq
			out.Refused = append(out.Refused, c)
		}
		if err := r.give(ctx, out); err != nil {
			return err
		}
	}
}

// take returns the flight with a number at the node. It is in sent before its answer
// arrives.
func (r *relay) take(flights map[uint64]flight, seq uint64) flight {
	for {
		if f, ok := flights[seq]; ok {
			delete(flights, seq)
			return f
		}
		f := <-r.sent
		flights[f.upSeq] = f
	}
}
