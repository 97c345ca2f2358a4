package personal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/internal/text/plural"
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
	// NotChecked says why Destroyed is empty although it might not be.
	NotChecked []string
}

// Missing reads the whole log, and lists the people whose key is lost, although they were not erased. It writes nothing.
func Missing(ctx context.Context, o service.Options, all ...service.Event) ([]MissingKey, error) {
	found, err := Audit(ctx, o, all...)
	return found.Missing, err
}

// Audit is like [Missing], and also compares the table's erasures with those of the log.
func Audit(ctx context.Context, o service.Options, all ...service.Event) (found Losses, _ error) {
	err := inspect(ctx, o, all, func(f *follower) error {
		a := newAudit(f)
		if err := a.readValues(ctx); err != nil {
			return err
		}

		// An instance may have destroyed a key after its partition was read. Its erasure is in the log by now.
		if err := a.readErasures(ctx); err != nil {
			return err
		}
		found = a.losses(ctx)
		return nil
	})
	return found, err
}

// audit compares the log's values with the table.
type audit struct {
	f      *follower
	next   map[waltz.Partition]waltz.ID
	erased map[string]string // the subjects that the log erases, by row

	missing   map[string]MissingKey // by the header of the values
	destroyed map[string]MissingKey // by row
}

func newAudit(f *follower) *audit {
	return &audit{f: f, next: map[waltz.Partition]waltz.ID{}, erased: map[string]string{}, missing: map[string]MissingKey{}, destroyed: map[string]MissingKey{}}
}

func (a *audit) losses(ctx context.Context) Losses {
	found := Losses{Missing: a.unerased(a.missing), Destroyed: a.unerased(a.destroyed)}
	if len(found.Destroyed) == 0 {
		return found
	}

	if doubt := a.otherRules(ctx); doubt != nil {
		text := fmt.Sprintf("whether the log erases %s whose key is destroyed: %v", plural.People(len(found.Destroyed)), doubt)
		return Losses{Missing: found.Missing, NotChecked: []string{text}}
	}
	return found
}

// otherRules returns an error unless this build knows all kinds that are published as erasing people of its realm.
func (a *audit) otherRules(ctx context.Context) error {
	catalog, err := contract.Load(ctx, a.f.vault.host.Log)
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	if err != nil {
		return err
	}

	own := a.f.vault.declared
	for _, s := range catalog.Services {
		for _, b := range slices.Concat(s.Builds, s.Former) {
			for _, kind := range cmp.Or(b.Keys, own).Erasing[own.Realm] {
				if !own.Erases(own.Realm, kind) {
					return fmt.Errorf("the kind %q erases people in a build of %q, but not in this one", kind, s.Name)
				}
			}
		}
	}
	return nil
}

// unerased returns the people whom the log does not erase, in order.
func (a *audit) unerased(all map[string]MissingKey) []MissingKey {
	people := slices.SortedFunc(maps.Values(all), func(k, l MissingKey) int { return cmp.Compare(k.Subject+k.Prefix, l.Subject+l.Prefix) })
	return slices.DeleteFunc(people, func(k MissingKey) bool {
		value := parse(Text(k.Prefix + "-")) // any box makes the header a value
		return a.erased[keytable.PersonRows+value.person] != ""
	})
}

func (a *audit) readValues(ctx context.Context) error {
	page := map[Text]event{}
	for e, err := range a.f.history(ctx, extension.Scanned{}) {
		if err != nil {
			return err
		}
		a.next[e.Partition] = e.ID + 1
		a.noteErasures(e)

		for _, t := range collect(e.value) {
			page[t] = e
		}
		if len(page) >= keytable.PageRows {
			if err := a.check(ctx, page); err != nil {
				return err
			}
			clear(page)
		}
	}
	return a.check(ctx, page)
}

// readErasures reads the part of the log that readValues has not read.
func (a *audit) readErasures(ctx context.Context) error {
	for e, err := range a.f.history(ctx, extension.Scanned{Next: a.next}) {
		if err != nil {
			return err
		}
		a.noteErasures(e)
	}
	return nil
}

func (a *audit) noteErasures(e event) {
	for row, by := range a.f.vault.erasedBy(e.value) {
		a.erased[row] = by.subject
	}
}

func (a *audit) check(ctx context.Context, page map[Text]event) error {
	f := a.f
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
		if s.realm == f.vault.realm.id && isTombstone {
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
