package model

import (
	"fmt"
	"slices"
)

// Foreign reports whether the kind has a Follow, alone or beside an Apply. Only other services append it.
func (k *Kind) Foreign() bool { return k.Follows || k.AlsoWrite != nil }

// FollowsInto reports whether the kind changes a table without its locks, because a Follow names the table.
func (k *Kind) FollowsInto(s *Subject) bool { return k.Follows || slices.Contains(k.AlsoChanges, s) }

// Locked returns the writes of the kind's Apply. They come before those of its Follow.
func (p *Parsed) Locked() []Write {
	n := len(p.Writes)
	for n > 0 && p.Kind.FollowsInto(p.Writes[n-1].Of) {
		n--
	}
	return p.Writes[:n]
}

// Followed returns the writes of the kind's Follow.
func (p *Parsed) Followed() []Write { return p.Writes[len(p.Locked()):] }

// appliedFirst moves each Follow behind the other declarations of its type.
func appliedFirst(all []Declaration) []Declaration {
	var first, last []Declaration
	for _, d := range all {
		applied := func(other Declaration) bool { return other.Type == d.Type && !other.Follows && !other.Earlier }
		if d.Follows && slices.ContainsFunc(all, applied) {
			last = append(last, d)
		} else {
			first = append(first, d)
		}
	}
	return append(first, last...)
}

// addFollow adds a Follow to a kind that is declared already.
func (k *Kind) addFollow(d Declaration) error {
	if k.Foreign() || k.Write == nil {
		return fmt.Errorf("the followed kind %q is declared twice: let one Follow change all its tables, alone or beside an Apply", d.Name)
	}
	for _, s := range d.Subjects {
		if slices.Contains(k.Subjects, s) {
			return followedAndDecided(s.Table)
		}
	}

	k.merge(d)
	return nil
}

// addFollowed adds a table of a followed kind. It is not among the Subjects, because it has no locks.
func (p *Program) addFollowed(t *Table) error {
	if p.Followed[t] {
		return nil
	}
	if slices.Contains(p.Tables, t) {
		return followedAndDecided(t)
	}
	if err := p.addTable(t); err != nil {
		return err
	}
	for _, ix := range t.Lookups {
		if ix.Unique {
			return fmt.Errorf("the index %s is unique, and its table follows another service, whose transactions can't be declined: declare it with NewGroup", ix)
		}
	}
	p.Followed[t] = true
	return nil
}

func followedAndDecided(t *Table) error {
	return fmt.Errorf("the table %s is named in both Apply and Follow: no lock protects what Follow changes, so give Follow a table of its own", t.Name)
}

// FollowedError returns the error of a decision that reads a followed table.
func FollowedError(t *Table) error {
	return fmt.Errorf("the decision reads the table %s, which Follow changes without locks: read it outside of decisions; or let a follow-up put a transaction of your own, with a table that Apply changes", t.Name)
}

// NamedFollowed returns a followed table whose name is among the words of some queries, or nil.
func (p *Program) NamedFollowed(has func(word string) bool) *Table {
	for t := range p.Followed {
		if has(t.Name) {
			return t
		}
	}
	return nil
}

// QueriedFollowed is like NamedFollowed, but also finds a table behind the name of a report.
func (p *Program) QueriedFollowed(has func(word string) bool) *Table {
	for _, r := range p.Reports {
		if !has(r.Name) {
			continue
		}
		if t := p.FollowedBy(r); t != nil {
			return t
		}
	}
	return p.NamedFollowed(has)
}
