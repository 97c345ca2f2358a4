package server

import (
	"context"
	"net"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/peer"

	"github.com/waltz-log/waltz/internal/base/options"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/server/internal/budget"
)

const (
	// readsMax limits the reads that run at a time.
	readsMax = 10_000
	// itemsPerSlot is how many headers or IDs of a request count as one more reader. They take
	// about as much memory as a stream does.
	itemsPerSlot = 1024
)

// readers admits feeds and reads. Messages from below a local start have a budget of their own. So
// readers that wait for an archive never take the room of those that follow the end of the log.
type readers struct{ hot, cold *budget.Budget }

func newReaders(o Options) (*readers, error) {
	// A message ends with the frame or record that fills it.
	messageMax := budget.Large + max(o.FrameBytesMax, record.Size(o.LocksMax+1, record.KeyMax, o.DataBytesMax))
	var m options.Mistakes
	options.Between(&m, "ReaderBytesMax", &o.ReaderBytesMax, max(256<<20, 16*messageMax), 8*messageMax, 1<<40)
	hot := budget.Options{
		Bytes: o.ReaderBytesMax, MessageMax: messageMax, Slots: [...]int{budget.Feed: o.SubscribersMax, budget.Read: readsMax}, Logger: o.Logger,
	}
	cold := hot
	cold.Bytes = max(hot.Bytes/4, 8*messageMax)
	return &readers{hot: budget.New(hot), cold: budget.New(cold)}, m.Err("server options")
}

// open admits a stream of a partition, whose request has a number of headers or IDs. The outlet must
// be closed.
func (r *readers) open(stream grpc.ServerStream, p *owned, k budget.Kind, items int) (*outlet, error) {
	client, connection := clientOf(stream.Context())
	share, err := r.hot.Open(client, connection, k, 1+items/itemsPerSlot)
	if err != nil {
		return nil, wire.Refuse(wire.Unavailable, "%v", err)
	}
	o := &outlet{stream: stream, partition: p, hot: share, size: budget.Large, idle: make(chan struct{}, 1)}
	o.openCold = func() (*budget.Reader, error) { return r.cold.Open(client, connection, k, 1) }
	o.idle <- struct{}{}
	return o, nil
}

// clientOf returns who makes a call, and on which connection. A client is known by the names of
// its certificate. Without TLS, it is a host.
func clientOf(ctx context.Context) (client, connection string) {
	p, known := peer.FromContext(ctx)
	if !known || p.Addr == nil {
		return "", ""
	}
	connection = p.Addr.String()
	if names := secure.NamesOf(p); len(names) > 0 {
		return strings.Join(names, ", "), connection
	}
	if host, _, err := net.SplitHostPort(connection); err == nil {
		return host, connection
	}
	return connection, connection
}

// outlet sends the messages of a feed or a read, and counts them until gRPC has written them.
//
// SendMsg only puts a message into a queue. gRPC frees its buffers one after the other as it writes
// them. So the last byte of each message is in a buffer whose pool is the outlet. gRPC has one
// message at a time, and the next one is read meanwhile.
type outlet struct {
	stream    grpc.ServerStream
	partition *owned
	hot, cold *budget.Reader // cold is nil until it is needed
	openCold  func() (*budget.Reader, error)
	share     *budget.Reader // the one of them that has the last reservation
	size      int            // of the last message, as the budget advised it
	idle      chan struct{}  // has a token while gRPC has no message

	// These belong to whoever has taken the token.
	message wire.Marshaler
	payer   *budget.Reader // counts the message
	bytes   int
	last    []byte
}

// Reserve implements feed.Room.
func (o *outlet) Reserve(ctx context.Context, next txn.ID) (size int, err error) {
	if o.size < budget.Large { // room is short, so nothing is read ahead
		if err := o.drain(ctx); err != nil {
			return 0, err
		}
	}
	if o.share, err = o.shareFor(next); err != nil {
		return 0, wire.Refuse(wire.Unavailable, "%v", err)
	}
	o.size, err = o.share.Reserve(ctx)
	return o.size, err
}

// shareFor returns the share for a message that begins with a transaction.
func (o *outlet) shareFor(next txn.ID) (_ *budget.Reader, err error) {
	if !o.partition.IsCold(next) {
		return o.hot, nil
	}
	if o.cold == nil {
		o.cold, err = o.openCold()
	}
	return o.cold, err
}

// Release implements feed.Room.
func (o *outlet) Release() { o.share.Keep(0) }

// send ends the reservation, and sends a message with these frames.
func (o *outlet) send(ctx context.Context, m wire.Marshaler, frames ...record.Frame) error {
	bytes := 0
	for _, f := range frames {
		bytes += len(f)
	}
	o.share.Keep(bytes)
	if err := o.take(ctx); err != nil {
		return err
	}
	o.message, o.bytes = m, bytes
	o.payer = o.share
	err := o.stream.SendMsg(o)
	if err != nil {
		o.written() // gRPC may never free it
	}
	return err
}

func (o *outlet) take(ctx context.Context) error {
	select {
	case <-o.idle:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (o *outlet) written() { parallel.Wake(o.idle) }

// drain waits until gRPC has written everything.
func (o *outlet) drain(ctx context.Context) error {
	err := o.take(ctx)
	if err == nil {
		o.written()
	}
	return err
}

// close gives back the stream's share when its last message is written, or ctx has ended. gRPC
// keeps that message even after the handler has returned.
func (o *outlet) close(ctx context.Context) {
	_ = o.drain(ctx)
	o.hot.Close()
	if o.cold != nil {
		o.cold.Close()
	}
}

// MarshalWire implements wire.Marshaler.
func (o *outlet) MarshalWire() (mem.BufferSlice, error) {
	parts, err := o.message.MarshalWire()
	o.message = nil
	for len(parts) > 0 && parts[len(parts)-1].Len() == 0 {
		parts = parts[:len(parts)-1]
	}
	if err != nil || len(parts) == 0 {
		o.Put(nil)
		return nil, err
	}
	for size := 2 << 10; o.last == nil; size *= 2 {
		if !mem.IsBelowBufferPoolingThreshold(size) { // gRPC does not give back a smaller buffer
			o.last = make([]byte, 1, size)
		}
	}
	end := parts[len(parts)-1].ReadOnlyData()
	parts[len(parts)-1], o.last[0] = mem.SliceBuffer(end[:len(end)-1]), end[len(end)-1]
	return append(parts, mem.NewBuffer(&o.last, o)), nil
}

// Get implements mem.BufferPool. gRPC does not call it.
func (o *outlet) Get(length int) *[]byte { return new(make([]byte, length)) }

// Put implements mem.BufferPool. gRPC calls it when it has written or dropped a message.
func (o *outlet) Put(*[]byte) {
	o.payer.Free(o.bytes)
	o.written()
}
