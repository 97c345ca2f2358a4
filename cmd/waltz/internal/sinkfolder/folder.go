// Package sinkfolder runs the sink files of a folder, and follows their changes.
//
// A saved file is built beside its last good version, which runs until readers see the new one. A file with a
// mistake changes nothing. Tables are dropped only by [sinks.Sink.Build], which replaces those of the file's own
// sink. So removing a file or renaming its sink leaves the tables in the database.
//
// The folder is polled, and a change counts when two scans in a row agree. That works for every way in which
// editors save, also on network and container file systems, which have no notifications.
package sinkfolder

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

// Options are the options of [Open].
type Options struct {
	// Path is the folder, which is created if it does not exist. It may also be one sink file. Required.
	Path string
	// Sink has the options for each file. Its logger is also that of the appliers.
	Sink sinks.Options
	// Check returns an error if a file without mistakes must not be run. Default: none.
	Check func(*sinks.Sink) error
	// Connect returns a client of a sink's log, and a function that ends its use. Required.
	Connect func(context.Context, *sinks.Sink) (_ *waltz.Client, release func() error, _ error)
	// Messages gets the lines for the person who edits the files. Default: none.
	Messages io.Writer
	// ScanEvery is the time between two scans of the folder. Default: 200 ms.
	ScanEvery time.Duration
}

// File is the state of a sink file.
type File struct {
	Path string
	// Sink is the last good version of the file. If it has had none, it is the one that is being tried, or nil.
	// Each reload gives another pointer.
	Sink *sinks.Sink
	// Problem says why the file does not run as it is saved, or is nil. Its text may quote the file.
	Problem error
	// Building says that the saved file has not been brought to the end of the log yet.
	Building bool
}

// Folder runs the sink files of a folder. Use [Open] to make one.
type Folder struct {
	o       Options
	scanner scanner
	speaker *speaker

	mu      sync.Mutex // guards changes of runners, which only one goroutine makes
	runners map[string]*runner
}

// Open returns a folder. Call [Folder.Start] to run its files.
func Open(o Options) (*Folder, error) {
	single, err := prepare(o.Path)
	if err != nil {
		return nil, err
	}
	o.ScanEvery = cmp.Or(o.ScanEvery, 200*time.Millisecond)
	if o.Messages == nil {
		o.Messages = io.Discard
	}
	s := &speaker{to: o.Messages}
	f := &Folder{o: o, speaker: s, runners: map[string]*runner{}}
	f.scanner = scanner{path: filepath.Clean(o.Path), single: single, options: o.Sink, speaker: s}
	return f, nil
}

// prepare reports whether a path is that of a file. If not, it makes sure that the folder can be read.
func prepare(path string) (single bool, _ error) {
	info, err := os.Stat(path)
	if err == nil && !info.IsDir() || err != nil && strings.HasSuffix(path, ".yaml") {
		return true, err
	}
	if err := os.MkdirAll(path, 0o755); err != nil {
		return false, err
	}
	_, err = os.ReadDir(path)
	return false, err
}

// Files returns the state of each sink file, sorted by path. It does no I/O.
func (f *Folder) Files() []File {
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []File
	for _, path := range slices.Sorted(maps.Keys(f.runners)) {
		all = append(all, f.runners[path].file())
	}
	return all
}

// Start reads the files, and runs them until ctx ends or stop is called. A sink that fails is tried again, and does
// not disturb the others. changed gets the [File.Sink] of all files, before Start returns and when they change.
func (f *Folder) Start(ctx context.Context, changed func([]*sinks.Sink)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	f.update(ctx, f.scanner.scan())
	known := f.sinks()
	changed(known)
	if len(f.runners) == 0 {
		f.speaker.say("%s has no sink files yet: each .yaml file that you save there is run", f.o.Path)
	}
	var following sync.WaitGroup
	following.Go(func() { f.follow(ctx, known, changed) })
	return func() {
		cancel()
		following.Wait()
	}
}

func (f *Folder) follow(ctx context.Context, known []*sinks.Sink, changed func([]*sinks.Sink)) {
	for {
		if retry.Sleep(ctx, f.o.ScanEvery) != nil {
			for _, r := range f.runners {
				r.stop()
			}
			return
		}
		f.update(ctx, f.scanner.scan())
		if now := f.sinks(); !slices.Equal(now, known) {
			known = now
			changed(now)
		}
	}
}

func (f *Folder) sinks() (all []*sinks.Sink) {
	for _, file := range f.Files() {
		if file.Sink != nil {
			all = append(all, file.Sink)
		}
	}
	return all
}

// update gives each file a runner, and stops the others.
func (f *Folder) update(ctx context.Context, files map[string]*loaded) {
	for path, r := range f.runners {
		if files[path] != nil {
			continue
		}
		r.stop()
		f.mu.Lock()
		delete(f.runners, path)
		f.mu.Unlock()
		if s := r.file().Sink; s != nil {
			f.speaker.say("%s is gone: sink %s has stopped, and its tables stay", path, s.Name())
		}
	}
	for _, path := range slices.Sorted(maps.Keys(files)) {
		r := f.runners[path]
		if r == nil {
			r = &runner{path: path, o: &f.o, speaker: f.speaker}
			f.mu.Lock()
			f.runners[path] = r
			f.mu.Unlock()
		}
		if err := f.check(path, files); err != nil {
			r.refuse(err)
			continue
		}
		r.accept(ctx, files[path].sink)
	}
}

// check returns an error if a file can't be run. Two files must not have one sink, because each would replace the
// other's tables. The file that runs it keeps it. If none does, neither gets it.
func (f *Folder) check(path string, files map[string]*loaded) error {
	s, err := files[path].sink, files[path].err
	if err == nil && f.o.Check != nil {
		err = f.o.Check(s)
	}
	if err != nil || f.runners[path].has(s.Name()) {
		return err
	}
	for _, other := range slices.Sorted(maps.Keys(files)) {
		wants := files[other].sink != nil && files[other].sink.Name() == s.Name()
		if r := f.runners[other]; other != path && (wants || r != nil && r.has(s.Name())) {
			return fmt.Errorf("%s is the sink %s, too: give one of them another name, or remove it", other, s.Name())
		}
	}
	return nil
}

// speaker writes whole messages, one at a time.
type speaker struct {
	mu sync.Mutex
	to io.Writer
}

func (s *speaker) say(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprintf(s.to, format+"\n", args...)
}
