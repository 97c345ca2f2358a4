package main

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"golang.org/x/term"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/text/terminal"
)

// progress keeps one line on stderr up to date while a command works. The line must be ASCII, and is
// cut to the width of the terminal. progress prints nothing if stderr is not a terminal.
func progress(ctx context.Context, stderr io.Writer, line func() string) (stop func()) {
	f, ok := terminalOf(stderr)
	if !ok {
		return func() {}
	}
	return parallel.Start(ctx, func(ctx context.Context) {
		for retry.Sleep(ctx, 200*time.Millisecond) == nil {
			text := line()
			if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 0 {
				text = text[:min(len(text), width-1)] // a line that wraps can't be drawn again
			}
			fmt.Fprintf(f, "\r%s\x1b[K", terminal.Escape([]byte(text)))
		}
		fmt.Fprint(f, "\r\x1b[K")
	})
}

// statusLine is [progress] for work that reports its own state: the line is the last text given to show.
func statusLine(ctx context.Context, stderr io.Writer, first string) (show func(string), stop func()) {
	var last atomic.Pointer[string]
	last.Store(&first)
	return func(text string) { last.Store(&text) }, progress(ctx, stderr, func() string { return *last.Load() })
}
