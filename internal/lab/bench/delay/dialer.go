package delay

import (
	"context"
	"net"
	"sync"
	"time"
)

// Dialer makes TCP connections through relays. Dial may be called concurrently.
type Dialer struct {
	Delay time.Duration // added to each round trip

	mu    sync.Mutex
	stops []func()
}

// Dial connects to host:port.
func (d *Dialer) Dial(ctx context.Context, address string) (net.Conn, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	d.stops = append(d.stops, Relay(l, address, d.Delay))
	d.mu.Unlock()
	return new(net.Dialer).DialContext(ctx, "tcp", l.Addr().String())
}

// Close stops the relays. Call it after the last Dial.
func (d *Dialer) Close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, stop := range d.stops {
		stop()
	}
}
