package sinkfolder

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/sinks"
)

// content is what a scan sees of a sink file. The zero value is a file that does not exist.
type content struct {
	exists     bool
	text       string
	unreadable string // the error of reading it
	includes   string // the sizes and times of the files that it includes
}

// loaded is a sink file that was read. It has either a sink or an error.
type loaded struct {
	content  content
	sink     *sinks.Sink
	err      error
	includes []string
}

// scanner reads the sink files of a folder when they have changed.
type scanner struct {
	path    string
	single  bool // path is that of a file
	options sinks.Options
	speaker *speaker

	files map[string]*loaded // by path; nil before the first scan
	last  map[string]content // what the last scan has seen
	notes []string           // what the last scan had to say
}

// scan returns the sink files by their paths. A file that is still changing is returned as it was before.
func (s *scanner) scan() map[string]*loaded {
	first := s.files == nil
	if first {
		s.files = map[string]*loaded{}
	}
	seen := map[string]content{}
	for _, path := range s.list() {
		now := s.read(path)
		seen[path] = now
		switch known := s.files[path]; {
		case now != s.last[path] && !first:
		case !now.exists:
			delete(s.files, path)
		case known == nil || known.content != now:
			s.files[path] = s.load(path, now)
		}
	}
	s.last = seen
	all := maps.Clone(s.files)
	for path, f := range s.files {
		for _, include := range f.includes {
			if include != path {
				delete(all, include) // it has a schema, and is no sink
			}
		}
	}
	return all
}

// list returns the paths of the sink files in the folder, and of those that were there.
func (s *scanner) list() []string {
	if s.single {
		return []string{s.path}
	}
	paths := slices.Collect(maps.Keys(s.files))
	var notes []string
	entries, err := os.ReadDir(s.path)
	if err != nil {
		notes = append(notes, fmt.Sprintf("the folder of the sink files can't be read: %v", err))
	}
	for _, e := range entries {
		path := filepath.Join(s.path, e.Name())
		switch {
		case isTemporary(e.Name()):
		case filepath.Ext(path) == ".yaml":
			paths = append(paths, path)
		case filepath.Ext(path) == ".yml":
			notes = append(notes, path+" is not run: the name of a sink file ends with .yaml")
		}
	}
	for _, note := range notes {
		if !slices.Contains(s.notes, note) {
			s.speaker.say("%s", note)
		}
	}
	s.notes = notes
	return slices.Compact(slices.Sorted(slices.Values(paths)))
}

// isTemporary reports whether a name is that of an editor's own file, although it may end with .yaml.
func isTemporary(name string) bool { return strings.ContainsAny(name[:1], ".#~") }

func (s *scanner) read(path string) content {
	info, err := os.Stat(path)
	if err == nil && !info.Mode().IsRegular() { // reading a pipe would block
		return content{}
	}
	var text []byte
	if err == nil {
		text, err = yamlfile.ReadFile(path)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return content{}
	case err != nil:
		return content{exists: true, unreadable: err.Error()}
	}
	c := content{exists: true, text: string(text)}
	if known := s.files[path]; known != nil {
		c.includes = stamp(known.includes)
	}
	return c
}

func (s *scanner) load(path string, c content) *loaded {
	if c.unreadable != "" {
		return &loaded{content: c, err: errors.New(c.unreadable)}
	}
	sink, err := sinks.Parse(path, []byte(c.text), s.options)
	l := &loaded{content: c, err: err, includes: sink.Includes()}
	if err == nil {
		l.sink = sink
	}
	if known := s.files[path]; known == nil || !slices.Equal(known.includes, l.includes) {
		l.content.includes = stamp(l.includes)
	}
	return l
}

// stamp returns a text that changes when one of some files does.
func stamp(paths []string) string {
	var b strings.Builder
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			fmt.Fprintln(&b, path, info.Size(), info.ModTime().UnixNano())
		}
	}
	return b.String()
}
