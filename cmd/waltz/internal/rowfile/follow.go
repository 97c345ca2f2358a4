package rowfile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
)

// ErrStopped ends the rows of a followed file when its context has ended.
var ErrStopped = errors.New("stopped")

// IsPipe reports whether a name stands for something that can be read only once. A name that does
// not exist is no pipe.
func IsPipe(name string) bool {
	if name == "-" {
		return true
	}
	info, err := os.Stat(name)
	return err == nil && !info.Mode().IsRegular() && !info.IsDir()
}

// Follow opens a pipe or a growing file, whose rows can be read once, as they come. The name "-"
// stands for stdin. The rows of a pipe end when it is closed, and those of a file when it is
// truncated or replaced. After ctx has ended, the whole rows that have been read are still returned.
func Follow(ctx context.Context, name string, stdin io.Reader) (*File, error) {
	if !IsPipe(name) {
		f, err := Open(ctx, name, stdin)
		if err == nil {
			f.live = &tail{ctx: ctx, name: name, file: f.file}
		}
		return f, err
	}
	return followPipe(ctx, name, stdin), nil
}

// OnWait sets a function that the reader of a followed file calls each time it waits at the end.
// rotated says that the name now belongs to a new, empty file. It is never called for a pipe.
func (f *File) OnWait(waits func(rotated bool)) {
	if t, is := f.live.(*tail); is {
		t.waits = waits
	}
}

func followPipe(ctx context.Context, name string, stdin io.Reader) *File {
	p := &pipe{ctx: ctx, parts: make(chan []byte), closed: make(chan struct{})}
	go func() { // opening and reading a pipe can't be interrupted, so it may end only with the process
		defer close(p.parts)
		p.err = p.pump(name, stdin)
	}()
	if name == "-" {
		return &File{name: "stdin", live: p}
	}
	return &File{name: name, live: p}
}

const (
	// pollInterval is how often a file is checked for more.
	pollInterval = 25 * time.Millisecond
	// overlapBytes is how much of a file is read again with each read. That reveals a file that was
	// truncated and has grown again.
	overlapBytes = 4096
	// drainTime is how long a pipe is still read after a stop, since what it has would be lost.
	drainTime = 250 * time.Millisecond
)

// tail reads a file, and waits at its end.
type tail struct {
	ctx    context.Context
	name   string
	file   *os.File
	offset int64
	last   []byte // the bytes before offset
	buffer []byte
	waits  func(rotated bool) // may be nil
}

func (t *tail) Read(p []byte) (int, error) {
	for replaced := false; t.ctx.Err() == nil; {
		if n, err := t.readMore(p); n > 0 || err != nil {
			return n, err
		}
		if replaced {
			return 0, errors.New("the file was replaced or rotated, and the old one was read to its last whole row. " + adviceNewFile)
		}
		next := t.successor()
		// While the new file is empty, the writer may still use the old one.
		if replaced = next != nil && next.Size() > 0; replaced {
			continue // the old file may have grown since the last read
		}
		if t.waits != nil {
			t.waits(next != nil)
		}
		_ = retry.Sleep(t.ctx, pollInterval)
	}
	return 0, ErrStopped
}

const adviceNewFile = "If it now has the same rows and more, run the same command again. " + AdviceRotated

// AdviceRotated says how to continue with a file that has other rows than before.
const AdviceRotated = "If the file was rotated, first import the old one with the same --id and without --follow, " +
	"since the log may lack its last rows. Then give the new file another --id"

// readMore reads what the file has after the offset. It does not wait.
func (t *tail) readMore(p []byte) (int, error) {
	if t.buffer == nil {
		t.buffer = make([]byte, overlapBytes+bufferBytes)
	}
	known := len(t.last)
	n, err := t.file.ReadAt(t.buffer[:known+min(len(p), bufferBytes)], t.offset-int64(known))
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	read := t.buffer[:n]
	if !bytes.HasPrefix(read, t.last) {
		return 0, errors.New("the file was truncated or overwritten. " + adviceNewFile)
	}
	t.last = append(t.last[:0], read[max(0, n-overlapBytes):]...)
	t.offset += int64(n - known)
	return copy(p, read[known:]), nil
}

// successor returns the other file that the name now belongs to, or nil.
func (t *tail) successor() os.FileInfo {
	named, err := os.Stat(t.name)
	if err != nil {
		return nil
	}
	open, err := t.file.Stat()
	if err != nil || os.SameFile(open, named) {
		return nil
	}
	return named
}

func (t *tail) Close() error { return t.file.Close() }

// pipe reads a pipe until that is closed, or shortly after a context has ended.
type pipe struct {
	ctx    context.Context
	parts  chan []byte
	err    error // why parts is closed
	closed chan struct{}

	rest    []byte           // of the last part
	drained <-chan time.Time // set after the stop
}

// pump sends what it reads to parts.
func (p *pipe) pump(name string, from io.Reader) error {
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return err
		}
		defer file.Close()
		from = file
	}
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		select {
		case p.parts <- bytes.Clone(buffer[:n]):
		case <-p.closed:
			return ErrStopped
		}
		if errors.Is(err, io.EOF) {
			return io.EOF
		}
		if err != nil {
			return fmt.Errorf("read: %w", err)
		}
	}
}

func (p *pipe) Read(to []byte) (int, error) {
	for len(p.rest) == 0 {
		stop := p.ctx.Done()
		if p.drained != nil {
			stop = nil
		}
		select {
		case part, open := <-p.parts:
			if !open && p.ctx.Err() != nil { // the same signal has ended the writer, perhaps within a row
				return 0, ErrStopped
			}
			if !open {
				return 0, p.err
			}
			p.rest = part
		case <-stop:
			p.drained = time.After(drainTime)
		case <-p.drained:
			return 0, ErrStopped
		}
	}
	n := copy(to, p.rest)
	p.rest = p.rest[n:]
	return n, nil
}

func (p *pipe) Close() error {
	close(p.closed)
	return nil
}
