package model

import (
	"fmt"
	"slices"
)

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
