package sinks

import (
	"context"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// readSet takes the set of partitions from the file, unless the options have one.
func (s *Sink) readSet(l *mistake.List) {
	given := s.file.Source.Partitions
	if given == nil {
		return
	}
	at := s.file.Source.At
	parts := make([]string, len(given))
	for i, part := range given {
		parts[i] = part.Value
		at = given[0].At
	}
	set, err := partset.Parse(strings.Join(parts, ","))
	if err != nil {
		l.Add(at, yamlfile.CodeType, "%s", err)
	}
	if s.options.Partitions == nil {
		s.options.Partitions = set
	}
}

// storedSet returns the partitions that the database has of the file's version. If that has not run
// yet, they are those of the file.
func (s *Sink) storedSet(ctx context.Context) (set partset.Set, err error) {
	err = s.inRegistry(func(r *tables.Registry) error {
		if _, err := r.Find(ctx, s.Name(), s.Version()); err != nil {
			return err
		}
		_, own, err := s.compared(ctx, r)
		if own != nil {
			set = own.set()
		}
		return err
	})
	if set == nil {
		set = slices.Sorted(slices.Values(s.options.Partitions))
	}
	return set, err
}

// set returns the partitions that the version has. It is nil if the version has not run yet.
func (v *Version) set() (set partset.Set) {
	for _, p := range v.Partitions {
		set = append(set, p.Partition)
	}
	return set
}

// partition returns how far the version is in a partition, if it has that one.
func (v *Version) partition(p waltz.Partition) (_ Partition, has bool) {
	i := slices.IndexFunc(v.Partitions, func(own Partition) bool { return own.Partition == p })
	if i < 0 {
		return Partition{}, false
	}
	return v.Partitions[i], true
}
