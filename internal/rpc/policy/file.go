package policy

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
)

// lookEvery is how often Follow reads the file. A watch on its folder would miss changes on some
// file systems.
const lookEvery = 500 * time.Millisecond

// File is a policy that follows its file. Use [Load] to make one. All methods may be called
// concurrently, but Follow only once.
type File struct {
	name    string
	log     *slog.Logger
	current atomic.Pointer[Policy]
	broken  atomic.Bool

	seen, judged contents // at the last look, and when it was last parsed; only Follow uses them
}

// contents is the text of the file, or why it can't be read.
type contents struct{ text, problem string }

// Load reads a file. The logger gets a line for each later change.
func Load(name string, log *slog.Logger) (*File, error) {
	text, err := yamlfile.ReadFile(name)
	if err != nil {
		return nil, err
	}
	p, err := Parse(name, text)
	if err != nil {
		return nil, err
	}
	f := &File{name: name, log: log, seen: contents{text: string(text)}, judged: contents{text: string(text)}}
	f.current.Store(p)
	return f, nil
}

// Policy returns the policy that counts now.
func (f *File) Policy() *Policy { return f.current.Load() }

// Broken reports whether the file can't be used, so that an older policy counts.
func (f *File) Broken() bool { return f.broken.Load() }

// Follow applies changes of the file until ctx ends, and calls changed after each of them.
//
// A change counts when two looks in a row have seen it. Half of a file that is being written may
// be a valid policy, which would take away the roles in the other half.
func (f *File) Follow(ctx context.Context, changed func()) {
	for retry.Sleep(ctx, lookEvery) == nil {
		if f.look() {
			changed()
		}
	}
}

// look reads the file, and reports whether there is a new policy.
func (f *File) look() bool {
	text, err := yamlfile.ReadFile(f.name)
	now := contents{text: string(text)}
	if err != nil {
		now.problem = err.Error()
	}
	settled := now == f.seen
	if f.seen = now; !settled || now == f.judged {
		return false
	}
	f.judged = now
	var p *Policy
	if err == nil {
		p, err = Parse(f.name, text)
	}
	if f.broken.Store(err != nil); err != nil {
		f.log.Error("policy file can't be used, the last good policy still counts; repair it before the next start", "file", f.name, "error", err)
		return false
	}
	f.current.Store(p)
	f.log.Info("policy was reloaded", "file", f.name, "names", len(p.grants)+len(p.tokens))
	return true
}
