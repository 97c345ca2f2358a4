package personal

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/waltz"
)

// MissingKey describes a person whose key is lost, with one transaction that has a value of theirs.
type MissingKey struct {
	Subject   string          `json:"subject"` // the person's ID, or "" if no field of the transaction has it
	Prefix    string          `json:"prefix"`  // begins each value that does not open
	Partition waltz.Partition `json:"partition"`
	ID        waltz.ID        `json:"id"`
}

// Losses lists the people whose values don't open, although the log has no erasure of them.
type Losses struct {
	Missing []MissingKey // the table lacks their key
	// Destroyed are erased in the table. The log has lost their erasure, or a copy of the log has erased them.
	Destroyed []MissingKey
}

// Missing reads the whole log, and lists the people whose key is lost, although they were not erased. It writes nothing.
func Missing(ctx context.Context, o service.Options, all ...service.Event) ([]MissingKey, error) {
	a := newAudit()
	err := inspect(ctx, o, all, func(f *follower) error { return a.readValues(ctx, f) })
	return sortedPeople(a.missing), err
}

// Audit is like [Missing], and also compares the table's erasures with those of the log.
func Audit(ctx context.Context, o service.Options, all ...service.Event) (Losses, error) {
	a := newAudit()
	a.compares = true
	err := inspect(ctx, o, all, func(f *follower) error {
		if err := a.readValues(ctx, f); err != nil {
			return err
		}

		// An instance may have destroyed a key after its partition was read. Its erasure is in the log by now.
		for e, err := range f.history(ctx, extension.Scanned{Next: a.next}) {
			if err != nil {
				return err
			}
			a.noteErasures(f, e)
		}
		return nil
	})
	if err != nil {
		return Losses{}, err
	}
	return Losses{Missing: sortedPeople(a.missing), Destroyed: sortedPeople(a.destroyed)}, nil
}

// audit compares the log's values with the table.
type audit struct {
	compares bool // the erasures, too
	next     map[waltz.Partition]waltz.ID
	erased   map[string]bool // the rows that the log erases

	missing   map[string]MissingKey // by the header of the values
	destroyed map[string]MissingKey // by row
}

func newAudit() *audit {
	return &audit{next: map[waltz.Partition]waltz.ID{}, erased: map[string]bool{}, missing: map[string]MissingKey{}, destroyed: map[string]MissingKey{}}
}

func sortedPeople(all map[string]MissingKey) []MissingKey {
	return slices.SortedFunc(maps.Values(all), func(a, b MissingKey) int { return cmp.Compare(a.Subject+a.Prefix, b.Subject+b.Prefix) })
}

func (a *audit) readValues(ctx context.Context, f *follower) error {
	page := map[Text]event{}
	for e, err := range f.history(ctx, extension.Scanned{}) {
		if err != nil {
			return err
		}
		a.next[e.Partition] = e.ID + 1
		a.noteErasures(f, e)

		for _, t := range collect(e.value) {
			page[t] = e
		}
		if len(page) >= keytable.PageRows {
			if err := a.check(ctx, f, page); err != nil {
				return err
			}
			clear(page)
		}
	}
	return a.check(ctx, f, page)
}

func (a *audit) noteErasures(f *follower, e event) {
	if !a.compares {
		return
	}
	for row := range f.vault.erasedBy(e.value) {
		a.erased[row] = true
		delete(a.destroyed, row)
	}
}

func (a *audit) check(ctx context.Context, f *follower, page map[Text]event) error {
	texts := slices.Collect(maps.Keys(page))
	keys, missing, err := f.vault.keysOf(ctx, f.Get, texts)
	if err != nil {
		return err
	}

	for _, t := range missing {
		s := parse(t)
		row := keytable.PersonRows + s.person
		rows, err := f.Get(ctx, row)
		if err != nil {
			return err
		}
		if keytable.KeyID(rows[row]) == s.key {
			return fmt.Errorf("the table has the key %s, but no master secret unwraps it: add the earlier secret to WALTZ_KEYS_SECRET after a comma, and run migrate", row)
		}
		a.missing[s.header] = f.describePerson(s, page[t], a.missing[s.header])
	}

	// A value that has no key, and is not missing, has a tombstone. Another realm's erasures may be in unread partitions.
	for _, t := range texts {
		s := parse(t)
		row := keytable.PersonRows + s.person
		_, opens := keys[t]
		isTombstone := !opens && !slices.Contains(missing, t)
		if a.compares && s.realm == f.vault.realm.id && isTombstone && !a.erased[row] {
			a.destroyed[row] = f.describePerson(s, page[t], a.destroyed[row])
		}
	}
	return nil
}

// describePerson describes the person of a value in an event. It keeps the subject that an earlier event has shown.
func (f *follower) describePerson(s sealed, e event, earlier MissingKey) MissingKey {
	one := MissingKey{Subject: earlier.Subject, Prefix: s.header, Partition: e.Partition, ID: e.ID}

	// A value has only a hash of its subject, so each field is tried.
	walk(reflect.ValueOf(e.value), func(field reflect.Value) {
		if subject := fmt.Sprint(field); f.vault.realm.person(subject) == s.person {
			one.Subject = subject
		}
	})
	return one
}
