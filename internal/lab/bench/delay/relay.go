// Package delay makes loopback as slow as a network. Unlike a troubled link of package tcplink, it
// adds the same time to each round trip, however many are in flight, and to a fraction of a millisecond.
package delay

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
)

// A connection holds back at most piecesMax times pieceBytes. Then its client waits.
const (
	pieceBytes = 32 << 10
	piecesMax  = 128
)

// Relay passes the connections of a listener on to a TCP address, and adds d to each round trip.
// stop closes the listener and the connections.
func Relay(l net.Listener, to string, d time.Duration) (stop func()) {
	return parallel.Start(context.Background(), func(ctx context.Context) {
		context.AfterFunc(ctx, func() { l.Close() })
		var running sync.WaitGroup
		defer running.Wait()
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			running.Go(func() { serve(ctx, client, to, d) })
		}
	})
}

type piece struct {
	data []byte
	due  time.Time
}

// serve holds back only what the client sends, so that a round trip costs one timer.
func serve(ctx context.Context, client net.Conn, to string, d time.Duration) {
	server, err := new(net.Dialer).DialContext(ctx, "tcp", to)
	if err != nil {
		client.Close() // the client sees a server that is down
		return
	}
	hangUp := func() {
		client.Close()
		server.Close()
	}
	defer context.AfterFunc(ctx, hangUp)()
	pieces := make(chan piece, piecesMax)
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() {
		defer hangUp()
		_, _ = io.Copy(client, server)
	})
	running.Go(func() {
		defer hangUp()
		timer := NewTimer()
		defer timer.Close()
		for p := range pieces {
			timer.SleepUntil(p.due)
			_, _ = server.Write(p.data) // the copy notices a broken connection
		}
	})
	defer close(pieces)
	for buffer := make([]byte, pieceBytes); ; {
		n, err := client.Read(buffer)
		if err != nil {
			return
		}
		pieces <- piece{bytes.Clone(buffer[:n]), time.Now().Add(d)}
	}
}
