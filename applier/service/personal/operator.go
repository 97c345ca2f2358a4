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
	"github.com/waltz-log/waltz/internal/pglog/identity"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/waltz"
)

// Adopt says that the table of keys belongs to the service's log, as after a restore. Within seconds, the running
// instances destroy the keys whose erasures have waited. It fails if the log's database is a copy, or if an instance
// of the table's owner objects within 15 seconds.
func Adopt(ctx context.Context, o service.Options, all ...service.Event) error {
	return inspect(ctx, o, all, func(f *follower) error {
		if err := f.claim(ctx, false); !errors.Is(err, keytable.ErrOtherLog) {
			return err
		}

		agreed, err := f.propose(ctx, adoptionRows+f.vault.realm.id, "?")
		if err != nil {
			return err
		}
		if !agreed {
			return fmt.Errorf("%w, whose instances are running: set WALTZ_KEYS_DB to a copy of the keys; after a real restore, stop those instances first", keytable.ErrOtherLog)
		}

		if err = f.claim(ctx, true); errors.Is(err, keytable.ErrOtherLog) {
			return fmt.Errorf("%w, and this database is a copy: set WALTZ_KEYS_DB to a copy of the keys, in a database with another name; if this is production now, run %s", err, identity.Command)
		}
		return err
	})
}

// MissingKey describes a person whose key is lost, with one transaction that has a value of theirs.
type MissingKey struct {
	Subject   string          `json:"subject"` // the person's ID, or "" if no field of the transaction has it
	Prefix    string          `json:"prefix"`  // begins each value that does not open
	Partition waltz.Partition `json:"partition"`
	ID        waltz.ID        `json:"id"`
}

// Missing reads the whole log, and lists the people whose key is lost, although they were not erased. It writes nothing.
func Missing(ctx context.Context, o service.Options, all ...service.Event) ([]MissingKey, error) {
	found := map[string]MissingKey{}
	err := inspect(ctx, o, all, func(f *follower) error {
		page := map[Text]event{}
		for e, err := range f.history(ctx, extension.Scanned{}) {
			for _, t := range collect(e.value) {
				page[t] = e
			}
			if err == nil && len(page) >= keytable.PageRows {
				err = f.findMissing(ctx, page, found)
				clear(page)
			}
			if err != nil {
				return err
			}
		}
		return f.findMissing(ctx, page, found)
	})

	return slices.SortedFunc(maps.Values(found), func(a, b MissingKey) int { return cmp.Compare(a.Subject+a.Prefix, b.Subject+b.Prefix) }), err
}

func (f *follower) findMissing(ctx context.Context, page map[Text]event, found map[string]MissingKey) error {
	_, missing, err := f.vault.keysOf(ctx, f.Get, slices.Collect(maps.Keys(page)))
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
		one := MissingKey{found[s.header].Subject, s.header, page[t].Partition, page[t].ID}

		// A value has only a hash of its subject, so each field is tried.
		walk(reflect.ValueOf(page[t].value), func(field reflect.Value) {
			if subject := fmt.Sprint(field); f.vault.realm.person(subject) == s.person {
				one.Subject = subject
			}
		})
		found[s.header] = one
	}
	return err
}

func inspect(ctx context.Context, o service.Options, all []service.Event, do func(*follower) error) error {
	return service.InspectExtension(ctx, o, all, func(state any) error {
		v, has := state.(*Vault)
		if !has {
			return errors.New("the service has no keys of personal data, because its events lack personal.Keys")
		}
		f := v.store.(*follower)
		if f.locked != nil {
			return f.locked
		}
		return do(f)
	})
}
