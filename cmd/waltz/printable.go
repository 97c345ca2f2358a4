package main

import (
	"io"
	"os"
	"strings"
	"sync"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/waltz-log/waltz/internal/text/terminal"
)

// printable is a writer that shows control characters as escapes, such as \u001b, except for line
// feeds and tabs. All output of all commands passes one, so data can't move the cursor or change the
// terminal, not even at the end of a pipe. JSON has such characters only in strings, where the escape
// means the same. It may be used concurrently.
type printable struct {
	raw io.Writer

	mu   sync.Mutex
	rest []byte // the beginning of a character whose end comes with the next write
}

func (p *printable) Write(b []byte) (int, error) {
	if _, err := p.raw.Write(terminal.Escape(p.whole(b))); err != nil {
		return 0, err
	}
	return len(b), nil
}

// whole returns the whole characters of the last write's rest and b, and keeps the new rest.
func (p *printable) whole(b []byte) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.rest) > 0 {
		b, p.rest = append(p.rest, b...), nil
	}
	for i := len(b) - 1; i >= max(0, len(b)-utf8.UTFMax+1); i-- {
		if utf8.RuneStart(b[i]) && !utf8.FullRune(b[i:]) {
			p.rest = append(p.rest, b[i:]...)
			return b[:i]
		}
	}
	return b
}

// flush writes a character that has not been completed.
func (p *printable) flush() error {
	p.mu.Lock()
	rest := p.rest
	p.rest = nil
	p.mu.Unlock()
	if len(rest) == 0 {
		return nil
	}
	_, err := p.raw.Write(terminal.Escape(rest))
	return err
}

// oneLine returns a value for a line or a cell of a table, with escapes for line feeds and tabs.
func oneLine(s string) string {
	return strings.ReplaceAll(strings.ReplaceAll(s, "\n", `\n`), "\t", `\t`)
}

// terminalOf returns the terminal that a command's output goes to, if it is one. What is written
// to the result is not escaped.
func terminalOf(w io.Writer) (*os.File, bool) {
	if p, is := w.(*printable); is {
		w = p.raw
	}
	f, is := w.(*os.File)
	return f, is && term.IsTerminal(int(f.Fd()))
}

// exactOutput returns stdout for formats that have no escapes, such as CSV and SQL. Files and pipes
// get every byte as it is. A terminal still gets escapes.
func exactOutput(out io.Writer) io.Writer {
	if p, is := out.(*printable); is {
		if _, shown := terminalOf(p); !shown {
			return p.raw
		}
	}
	return out
}
