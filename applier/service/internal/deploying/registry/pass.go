package registry

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/servicestate/gotype"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Seen describes the transactions of one kind in a batch.
type Seen struct {
	Header    waltz.Header
	Partition waltz.Partition
	Own       waltz.ID // one that the service itself has appended, or None
	// Has reports whether one has the field with this index in Declared.Fields.
	Has     func(field int) bool
	Unknown []string // fields that the program lacks
	// Skippable has those of Unknown that are the own fields of their writer.
	Skippable []string
	// Unsure means that they may have any field, because their data is not JSON.
	Unsure bool
	// Horizon means that one is a record with which the service's idempotency keys expire.
	Horizon bool
}

// Limits of a record. Beyond them, what is skipped is not recorded.
const (
	kindsMax   = 1000
	fieldsMax  = 2200 // of one kind
	samplesMax = 16   // of one kind
)

// Passage is one batch on its way into the tables.
type Passage struct {
	*Record
	Program  *Program
	Changed  bool     // the record must be stored
	Warnings []string // each is given once in the life of a record
	// Watched are own tables for which it is not known yet whether a kind writes them. See [Passage.Wrote].
	Watched map[waltz.Header][]string
}

func (p *Passage) set(state *State, to State) {
	if *state != to {
		*state, p.Changed = to, true
	}
}

// Declare declares again what a start of another program has withdrawn. So that only counts if this one has gone.
func (p *Passage) Declare() {
	for _, k := range p.Program.Kinds {
		was := p.Kinds[k.Header]
		if was == nil {
			continue
		}
		if was.State == withdrawn {
			p.set(&was.State, declared)
		}
		for _, f := range k.Fields {
			if part := was.field(f.Path); part != nil && part.State == withdrawn {
				p.set(&part.State, declared)
			}
		}
	}
}

// Pass records that transactions go into the tables. If it returns an error, they must not.
func (p *Passage) Pass(s *Seen) error {
	if s.Horizon && p.Format < formatExpiring {
		p.Format = formatExpiring
		p.Changed = true
	}
	k, was := p.Program.Kind(s.Header), p.Kinds[s.Header]
	switch {
	case k == nil:
		return p.leaveOut(s.Header, was)
	case was == nil:
		return fmt.Errorf("the record of the service lacks the kind %q, so the database was replaced: start again; "+
			"if a dump is being loaded: "+viewstate.DumpRemedy, k.Name)
	case was.State == skipped:
		return fmt.Errorf("another version has left out transactions of the kind %q: %s", k.Name, p.rebuild())
	}
	p.decoded(&was.GoTypes, was.State, k.GoType)
	p.set(&was.State, used)
	if _, has := was.Samples[s.Partition]; !has && s.Own != waltz.None && len(was.Samples) < samplesMax {
		put(&was.Samples, s.Partition, s.Own)
		p.Changed = true
	}
	if err := p.fields(k, was, s); err != nil {
		return err
	}
	return p.changes(k, was)
}

func (p *Passage) leaveOut(h waltz.Header, was *Kind) error {
	switch {
	case was == nil && len(p.Kinds) >= kindsMax:
		p.Changed, p.Partial = p.Changed || !p.Partial, true
	case was == nil:
		p.Kinds[h], p.Changed = &Kind{State: skipped}, true
	case was.State == skipped:
	case !p.Program.Ignored[h] && was.State != withdrawn:
		return fmt.Errorf("this instance does not know the kind %q: %w", was.Name, ErrOutdated)
	default:
		p.set(&was.State, skipped)
	}
	return nil
}

func (p *Passage) fields(k *Declared, was *Kind, s *Seen) error {
	for i, f := range k.Fields {
		part := was.field(f.Path)
		if part == nil || !s.Has(i) {
			continue
		}
		p.decoded(&part.GoTypes, part.State, f.GoType)
		switch {
		case part.State == used && gotype.JSONDiffers(part.Type, f.Type):
			return fmt.Errorf("another version has the field %s of the kind %q as a %s: %w", f.Path, k.Name, part.Type, ErrOutdated)
		case part.State == used:
		case part.State != skipped:
			part.State, part.Type, p.Changed = used, f.Type, true // a canary may have declared another type
		case k.Keeps:
			return fmt.Errorf("another version has left out the field %s of the kind %q: %s", f.Path, k.Name, p.rebuild())
		}
	}
	unknown := s.Unknown
	if s.Unsure {
		for path := range was.Fields {
			if !k.hasField(path) {
				unknown = append(unknown, path)
			}
		}
	}
	for _, path := range unknown {
		switch part := was.field(path); {
		case part == nil && len(was.Fields) >= fieldsMax:
		case part == nil:
			put(&was.Fields, path, &Part{State: skipped})
			p.Changed = true
			if !k.Ignores(path) && !k.Follows && !slices.Contains(s.Skippable, path) {
				p.Warnings = append(p.Warnings, fmt.Sprintf("transactions of the kind %q have the field %q, which this service leaves out: if it was renamed, keep its old name in a json tag; if that is right, declare the kind with Ignoring(%[2]q)", k.Name, path))
			}
		case part.State == skipped:
		case part.State == declared && slices.Contains(s.Skippable, path): // its writer has asked nobody
			p.set(&part.State, skipped)
		case !k.Ignores(path) && part.State != withdrawn:
			return fmt.Errorf("this instance does not know the field %s of the kind %q: %w", path, k.Name, ErrOutdated)
		default:
			p.set(&part.State, skipped)
		}
	}
	return nil
}

func (p *Passage) changes(k *Declared, was *Kind) error {
	for id, part := range was.Changes {
		sort, name := split(id)
		if sort == lookup {
			if err := p.Program.checkIndex(name, part); err != nil {
				return err
			}
			continue
		}
		switch has := p.Program.has(k, id); {
		case !has && (!part.Guards || part.State == skipped):
		case !has && (part.State == withdrawn || k.Ignores(name)):
			p.set(&part.State, skipped)
		case !has:
			return fmt.Errorf("this instance does not know that the kind %q changes the %s: %w", k.Name, id, ErrOutdated)
		case sort == ownTable && part.State != used:
			put(&p.Watched, k.Header, append(p.Watched[k.Header], name))
		case part.State == skipped:
			return fmt.Errorf("another version has applied the kind %q without the %s: start again, to see the remedy", k.Name, id)
		}
	}
	for _, s := range k.Changes {
		switch part := was.Changes[s.ID()]; {
		case part == nil: // another program has gone without it
		case part.State != used:
			part.State, part.Type, part.Lock, p.Changed = used, s.Placement, s.Lock, true // a canary may have declared others
		case part.Lock != s.Lock, part.Type != s.Placement && p.Program.Partitions > 1:
			return fmt.Errorf("another version locks or places the %s in another way: %w", s.ID(), ErrOutdated)
		}
		switch t := p.Tables[s.Name]; {
		case s.Sort != Kept:
		case !p.Program.fits(s.Name, t):
			return otherColumns(s.Name)
		case !t.Written:
			t.Written, p.Changed = true, true
		}
	}
	return nil
}

// Wrote records that a statement of a kind has named one of the Watched tables.
func (p *Passage) Wrote(h waltz.Header, table string) {
	k := p.Kinds[h]
	part := k.Changes[Subject{Sort: ownTable, Name: table}.ID()]
	if part.State == skipped {
		p.Warnings = append(p.Warnings, fmt.Sprintf("an older version has applied transactions of the kind %q without the new table %s: %s", k.Name, table, p.rebuild()))
	}
	p.set(&part.State, used)
}
