package personal

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/pglog/identity"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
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

// Waiting reports whether the table of keys belongs to another log. If so, it reads the whole log, and lists the
// people whose keys the instances would destroy after [Adopt]. It writes nothing.
func Waiting(ctx context.Context, o service.Options, all ...service.Event) (held bool, subjects []string, _ error) {
	err := inspect(ctx, o, all, func(f *follower) error {
		claim := f.newClaim()
		claim.DryRun = true
		err := f.Claim(ctx, claim)
		if !errors.Is(err, keytable.ErrOtherLog) {
			return err
		}

		held = true
		subjects, err = f.erasable(ctx)
		return err
	})
	return held, subjects, err
}

// erasable returns the subjects that the log erases, and that still have a key.
func (f *follower) erasable(ctx context.Context) (subjects []string, _ error) {
	a := newAudit(f)
	if err := a.readErasures(ctx); err != nil {
		return nil, err
	}

	rows, err := f.getAll(ctx, slices.Collect(maps.Keys(a.erased)))
	if err != nil {
		return nil, err
	}
	for row, subject := range a.erased {
		if keytable.KeyID(rows[row]) != "" {
			subjects = append(subjects, subject)
		}
	}
	slices.Sort(subjects)
	return subjects, nil
}

func inspect(ctx context.Context, o service.Options, all []service.Event, do func(*follower) error) error {
	return service.InspectExtension(ctx, o, all, func(state any) error {
		v, has := state.(*Vault)
		if !has {
			return errors.New("the service has no keys of personal data, because its events lack personal.Keys")
		}
		f := v.store.(*follower)
		if errors.Is(f.locked, ErrKeyMissing) {
			if exists, err := f.Exists(ctx); err != nil || !exists {
				return fmt.Errorf("%w; otherwise, %w", keytable.ErrInvisible, f.locked)
			}
		}
		if f.locked != nil {
			return f.locked
		}

		// The functions of ErasedBy also get transactions that the applier has refused.
		return model.Recovered(func() error { return do(f) })
	})
}
