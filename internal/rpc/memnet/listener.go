package memnet

import (
	"context"
	"net"
	"sync"
	"time"
)

// bufferBytes is how many bytes one direction of a connection can hold.
const bufferBytes = 256 << 10

// Listener accepts the connections that its method Dial makes. Use Listen to make
// one. All methods may be called concurrently.
type Listener struct {
	addr   Addr
	dialed chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// Addr is the name of a listener.
type Addr string

// Network implements net.Addr.
func (Addr) Network() string { return "memory" }

func (a Addr) String() string { return string(a) }

// Listen returns a new listener. The name appears in messages only.
func Listen(name string) *Listener {
	return &Listener{addr: Addr(name), dialed: make(chan net.Conn), closed: make(chan struct{})}
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return l.addr }

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.dialed:
		return c, nil
	case <-l.closed:
		return nil, l.err("accept")
	}
}

// Close implements net.Listener. It does not close the connections.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Dial makes a connection. It waits until the other side calls Accept, or ctx ends.
func (l *Listener) Dial(ctx context.Context) (net.Conn, error) {
	client, server := Pipe(string(l.addr), bufferBytes)
	select {
	case <-l.closed:
		return nil, l.err("dial")
	default:
	}
	select {
	case l.dialed <- server:
		return client, nil
	case <-l.closed:
		return nil, l.err("dial")
	case <-ctx.Done():
		return nil, &net.OpError{Op: "dial", Net: l.addr.Network(), Addr: l.addr, Err: ctx.Err()}
	}
}

func (l *Listener) err(op string) error {
	return &net.OpError{Op: op, Net: l.addr.Network(), Addr: l.addr, Err: net.ErrClosed}
}

// Pipe returns both ends of a connection that holds bytesMax in each direction. The name is the address of both.
func Pipe(name string, bytesMax int) (client, server net.Conn) {
	up, down := newPipe(bytesMax), newPipe(bytesMax)
	return &conn{in: down, out: up, addr: Addr(name)}, &conn{in: up, out: down, addr: Addr(name)}
}

// conn is one end of a connection.
type conn struct {
	in, out *pipe
	addr    Addr
}

func (c *conn) Read(b []byte) (int, error)  { return c.in.read(b) }
func (c *conn) Write(b []byte) (int, error) { return c.out.write(b) }

// Close closes both directions. The other end can still read what was written here.
// Bytes that were not read here are dropped.
func (c *conn) Close() error {
	c.out.end()
	c.in.abandon()
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return c.addr }
func (c *conn) RemoteAddr() net.Addr { return c.addr }

func (c *conn) SetDeadline(t time.Time) error {
	c.in.readBy.set(t)
	c.out.writeBy.set(t)
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.readBy.set(t)
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.writeBy.set(t)
	return nil
}
