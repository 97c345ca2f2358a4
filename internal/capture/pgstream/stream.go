// Package pgstream receives the changes of a logical replication slot.
//
// Package pglogrepl runs the commands before the stream, and decodes its rare messages. The stream itself is read
// here in large blocks and decoded in place, because the library allocates for each message and value.
package pgstream

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/grace"
)

const (
	blockBytes  = 256 << 10 // a block is larger only if one message is
	headerBytes = 5         // of a message of PostgreSQL's protocol: type and size

	// The server sends each message alone. A pause lets them gather, and saves most system calls.
	gatherPause = 2 * time.Millisecond
	drainTime   = 200 * time.Microsecond
)

// senderSQL limits wal_sender_timeout to 30 seconds. A shutdown waits that long for a process that is frozen.
const senderSQL = `SELECT concat(pg_backend_pid(), ' ', millis), set_config(name, millis::text, false)
	FROM (SELECT name, least(nullif(setting::int, 0), 30000) AS millis FROM pg_settings WHERE name = 'wal_sender_timeout') s`

// Options of a [Stream]. All are required.
type Options struct {
	Slot, Publication string
	After             capture.LSN // the stream has the transactions whose commits start here or later

	// SilenceMax is how long the server may send nothing, although it is asked for replies.
	SilenceMax time.Duration
	// Busy reports whether the server's process with an ID is at work. That excuses its silence: it reads no
	// requests while it skips a table's rewrite, or waits for a lock.
	Busy func(ctx context.Context, pid uint32) bool
}

// Stream is a replication connection that sends changes. [Stream.Run] reads it, and one other goroutine takes
// the blocks.
type Stream struct {
	options Options
	pid     uint32 // of the server's process
	conn    net.Conn
	period  time.Duration // between status messages

	blocks chan Block  // without a buffer: the server waits while the taker is busy
	spare  chan []byte // blocks that were released
	urgent chan struct{}

	confirmed atomic.Uint64
	heard     atomic.Bool // something has arrived since the last status
}

// Start takes over a replication connection, and asks for the transactions after a position.
// If the server refuses, Run returns its error. The caller must call Run, which closes the connection.
func Start(ctx context.Context, conn *pgconn.PgConn, o Options) (*Stream, error) {
	text, err := value(ctx, conn, senderSQL)
	if err != nil {
		return nil, err
	}
	var pid uint32 // a proxy may have told another one
	var timeoutMillis int64
	if _, err := fmt.Sscan(text, &pid, &timeoutMillis); err != nil {
		return nil, errMalformed
	}
	period := min(o.SilenceMax, time.Duration(timeoutMillis)*time.Millisecond) / 4 // every status after a quiet period asks for a reply
	command := pgproto3.Query{String: fmt.Sprintf("START_REPLICATION SLOT %s LOGICAL %s (proto_version '1', publication_names '%s')",
		pgx.Identifier{o.Slot}.Sanitize(), o.After, pgx.Identifier{o.Publication}.Sanitize())}
	encoded, err := command.Encode(nil)
	if err != nil {
		return nil, err
	}
	if err := conn.SyncConn(ctx); err != nil {
		return nil, err
	}
	taken, err := conn.Hijack()
	if err != nil {
		return nil, err
	}
	if _, err := taken.Conn.Write(encoded); err != nil {
		return nil, errors.Join(err, taken.Conn.Close())
	}
	return &Stream{
		options: o, pid: pid, conn: taken.Conn, period: period,
		blocks: make(chan Block), spare: make(chan []byte, 2), urgent: make(chan struct{}, 1),
	}, nil
}

// Run receives blocks and keeps the connection alive, until that breaks or ctx ends.
func (s *Stream) Run(ctx context.Context) error {
	group, running := errgroup.WithContext(ctx)
	group.Go(func() error { return s.receive(running) })
	group.Go(func() error { return s.report(running) })
	<-running.Done()
	defer s.conn.Close()
	cut := time.AfterFunc(grace.After(ctx), func() { _ = s.conn.Close() }) // this ends reads and writes
	defer cut.Stop()
	// The server logs a broken connection unless it gets Terminate, and can send what it has begun.
	_, _ = s.conn.Write([]byte{'X', 0, 0, 0, 4})
	_ = group.Wait() // the cause is the first error
	_ = s.conn.SetReadDeadline(time.Time{})
	_, _ = io.Copy(io.Discard, s.conn)
	return context.Cause(running)
}

// Blocks delivers what has arrived.
func (s *Stream) Blocks() <-chan Block { return s.blocks }

// Release lets the stream use a block's memory again.
func (s *Stream) Release(b Block) {
	if cap(b.data) != blockBytes {
		return
	}
	select {
	case s.spare <- b.data[:0]:
	default:
	}
}

// Confirm lets the server forget all up to a position. It is told within a second.
func (s *Stream) Confirm(position capture.LSN) { s.confirmed.Store(uint64(position)) }

// Ask makes the server report its position.
func (s *Stream) Ask() {
	parallel.Wake(s.urgent)
}

func (s *Stream) receive(ctx context.Context) error {
	data := s.buffer(0)
	var readErr error
	for readErr == nil {
		data, readErr = s.fill(ctx, data)
		s.heard.Store(true)
		whole, next := wholeMessages(data)
		if whole == 0 && next <= cap(data) {
			continue
		}
		rest := append(s.buffer(next), data[whole:]...)
		if whole > 0 {
			block := Block{data: data[:whole]}
			if err := block.failure(); err != nil {
				return err
			}
			select {
			case s.blocks <- block:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		data = rest
	}
	return fmt.Errorf("receive changes: %w", readErr)
}

func (s *Stream) buffer(size int) []byte {
	if size <= blockBytes {
		select {
		case spare := <-s.spare:
			return spare
		default:
		}
	}
	return make([]byte, 0, max(size, blockBytes))
}

// await waits for data, as long as the server has a reason to send none.
func (s *Stream) await(ctx context.Context, data []byte) (_ []byte, err error) {
	for {
		data, err = s.read(data, time.Now().Add(s.options.SilenceMax))
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return data, err
		}
		if !s.options.Busy(ctx, s.pid) {
			return s.read(data, time.Now().Add(s.period)) // it may have finished just now
		}
	}
}

// fill waits for data, and then reads what else arrives soon.
func (s *Stream) fill(ctx context.Context, data []byte) ([]byte, error) {
	data, err := s.await(ctx, data)
	if err != nil || len(data) > cap(data)/2 {
		return data, err
	}
	time.Sleep(gatherPause)
	// With TLS, one read returns one record, even if more are there.
	for err == nil && len(data) < cap(data) {
		before := len(data)
		data, err = s.read(data, time.Now().Add(drainTime))
		if _, secure := s.conn.(*tls.Conn); !secure && s.conn.LocalAddr().Network() == "tcp" && len(data) > before {
			break
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = nil
	}
	return data, err
}

func (s *Stream) read(data []byte, deadline time.Time) ([]byte, error) {
	if err := s.conn.SetReadDeadline(deadline); err != nil {
		return data, err
	}
	n, err := s.conn.Read(data[len(data):cap(data)])
	return data[:len(data)+n], err
}

// wholeMessages returns the size of the complete messages in data, and that of the next one if it is known.
func wholeMessages(data []byte) (whole, next int) {
	for len(data)-whole >= headerBytes {
		size := messageBytes(data[whole:])
		if size > len(data)-whole {
			return whole, size
		}
		whole += size
	}
	return whole, 0
}

func messageBytes(data []byte) int { return max(headerBytes, 1+int(binary.BigEndian.Uint32(data[1:]))) }

// report sends status messages. It does not depend on the taker, who may wait for a long time.
func (s *Stream) report(ctx context.Context) error {
	tick := time.NewTicker(min(s.period, time.Second))
	defer tick.Stop()
	var sent uint64
	sentAt := time.Now()
	for {
		ask := false
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.urgent:
			ask = true
		case <-tick.C:
		}
		confirmed := s.confirmed.Load()
		if !ask && confirmed == sent && time.Since(sentAt) < s.period {
			continue
		}
		quiet := !s.heard.Swap(false)
		if _, err := s.conn.Write(status(confirmed, ask || quiet)); err != nil {
			return fmt.Errorf("confirm changes: %w", err)
		}
		sent = confirmed
		sentAt = time.Now()
	}
}

// status encodes a standby status update.
func status(position uint64, wantReply bool) []byte {
	data := []byte{'d', 0, 0, 0, 38, 'r'}
	for range 3 { // written, flushed and applied
		data = binary.BigEndian.AppendUint64(data, position)
	}
	data = binary.BigEndian.AppendUint64(data, uint64(time.Now().UnixMicro()-epochMicros))
	if wantReply {
		return append(data, 1)
	}
	return append(data, 0)
}
