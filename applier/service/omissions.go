package service

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/applier/service/internal/registry"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// omission is a kind, or a field of one, that the program lacks.
type omission struct {
	header waltz.Header
	path   string
}

// omissionsMax limits how many omissions an instance remembers. Further ones are not checked.
const omissionsMax = 10_000

// checkOmissions is for the memory. If the log alone does not tell whether something may be left out, the record does, as soon as the
// tables have that transaction. An instance whose tables another one writes would never learn it otherwise.
func (s *Service) checkOmissions(d *decoded) error {
	if !s.record.kept || d.c.Stamp == 0 || d.failed != nil {
		return nil //nolint:nilerr // a transaction that can't be read is set aside by those who apply it
	}
	if d.kind == nil && !s.events.ignored[d.c.Header] {
		return s.checkOmission(&d.c, omission{header: d.c.Header})
	}
	for _, path := range d.found.Unknown {
		if d.kind.ignores(path) {
			continue
		}
		if err := s.checkOmission(&d.c, omission{d.c.Header, path}); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) checkOmission(c *waltz.Committed, o omission) error {
	if _, was := s.omitted.Load(o); was || s.omissions.Load() >= omissionsMax {
		return nil
	}
	if err := s.view.WaitFor(s.life, c.Partition, c.ID); err != nil {
		return err
	}
	var r *registry.Record
	err := s.view.Snapshot(s.life, c.Partition, "", func(ctx context.Context, v View, _ txcontext.State) error {
		text, err := s.readRecord(ctx, v.sql)
		if err == nil {
			r, err = registry.Parse(text)
		}
		return err
	})
	if err != nil {
		return err
	}
	if name, has := r.Has(o.header, o.path); has {
		what := fmt.Sprintf("the kind %q", name)
		if o.path != "" {
			what = fmt.Sprintf("the field %q of %s", o.path, what)
		}
		return s.stopAt(outdated(c, "this instance does not know %s, and the tables have it: start the version that knows it", what))
	}
	s.omitted.Store(o, true)
	s.omissions.Add(1)
	return nil
}
