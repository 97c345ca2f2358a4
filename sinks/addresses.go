package sinks

import (
	"cmp"
	"path/filepath"
	"strings"

	"github.com/waltz-log/waltz/applier/sqlite"
)

// chooseAddresses decides between the addresses of the options and those of the file.
func (s *spec) chooseAddresses() {
	target := &s.file.Target.DB
	dir := filepath.Dir(s.path)
	if strings.HasPrefix(target.Source, "${") && !strings.Contains(target.Source, target.Value) {
		dir = "." // a variable must name the same file here as in a flag
	}
	// A wrong address stays as it is. The check of the file reports it, or else its first use.
	target.Value, _ = sqlite.Absolute(target.Value, dir)
	o := &s.options
	s.db = database{sink: s.file.Sink.Value, log: o.Logger}
	s.db.address, _ = sqlite.Absolute(cmp.Or(o.DB, target.Value, o.DefaultDB), ".")
	o.Log = cmp.Or(o.Log, s.file.Source.Log.Value, o.DefaultLog)
}

// Written returns the addresses of the log and of the database that the file has, whatever the options say.
// Each may be "", or have a secret.
func (s *Sink) Written() (log, db string) {
	return s.spec.file.Source.Log.Value, s.spec.file.Target.DB.Value
}

// Includes returns the paths of the files with schemas that the file names. It also works on the sink
// that [Parse] returns together with [Mistakes].
func (s *Sink) Includes() (paths []string) {
	source := &s.spec.file.Source
	named := []string{source.Record.Path.Value}
	for _, k := range source.Kinds {
		named = append(named, k.Value.Path.Value)
	}
	if source.Protobuf != nil {
		named = append(named, source.Protobuf.Descriptors.Value)
	}
	for _, path := range named {
		switch {
		case filepath.IsAbs(path):
			paths = append(paths, filepath.Clean(path))
		case path != "":
			paths = append(paths, filepath.Join(filepath.Dir(s.spec.path), path))
		}
	}
	return paths
}
