package personal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/waltz"
)

// missingRows each have the start of a Text whose key was not found.
const missingRows = "missing."

const adviceForCopies = "in staging or a trial, set WALTZ_KEYS_DB to a copy of the keys; if no other log needs this table, as after a real restore, run the program's command resume, or keys adopt"

func missingSwaps(texts []Text) []swap {
	return xslices.Map(texts, func(t Text) swap {
		s := parse(t)
		return swap{Name: missingRows + s.person + "." + s.key, Content: s.header + "-"}
	})
}

// checkMissing fails while a key is known to be missing. It forgets those that were restored or erased.
func (f *follower) checkMissing(ctx context.Context) error {
	return f.Each(ctx, missingRows, func(name, text string) error {
		if !f.vault.opens(parse(Text(text)).realm) {
			return nil
		}

		_, missing, err := f.vault.keysOf(ctx, f.Table.Get, []Text{Text(text)})
		if err != nil {
			return err
		}
		if len(missing) > 0 {
			return fmt.Errorf("%w; the program's command keys missing lists the people", ErrKeyMissing)
		}
		return f.Write(ctx, swap{Name: name, Old: text})
	})
}

// checkOpens fails while the instance can open no value.
func (f *follower) checkOpens(ctx context.Context, admitted bool) error {
	f.vault.recent.expire()
	rows, err := f.Get(ctx)
	if err != nil {
		return err
	}
	if _, err := f.vault.masters.root(rows); err != nil || !admitted {
		return err
	}

	for p := range f.progress {
		if at := f.progress[p].Load(); at == nil || at.behind {
			return fmt.Errorf("it has not read all erasures of partition %d yet", p)
		}
	}
	return nil
}

// checkOwner fails while the table is not this log's.
func (f *follower) checkOwner(ctx context.Context) error {
	err := f.claim(ctx, false)
	if !f.foreign.Load() {
		// Both steps run even after an error, because they need only the table. An owner whose log is unreachable
		// must still object, or a trial could take its table.
		objectErr := f.object(ctx)
		wrapErr := f.wrapLoaded(ctx)
		return cmp.Or(err, objectErr, wrapErr)
	}
	if !errors.Is(err, keytable.ErrOtherLog) {
		return err
	}

	var waiting int
	for _, at := range f.followed() {
		waiting += at.waiting
	}
	return fmt.Errorf("%w (waiting erasures: %d): %s", err, waiting, adviceForCopies)
}

// wrapLoaded turns the further keys from a backup into second keys, so that an erasure has only one key to destroy.
// A restore can't do that, because it has no master secret.
func (f *follower) wrapLoaded(ctx context.Context) error {
	return f.Each(ctx, keytable.LoadedRows, func(name, content string) error {
		secondRow := strings.TrimPrefix(name, keytable.LoadedRows)
		row := strings.TrimSuffix(secondRow, "."+keytable.KeyID(content))
		remove := swap{Name: name, Old: content}
		rows, err := f.Table.Get(ctx, row)
		if err != nil {
			return err
		}
		if rows[row] == keytable.Erased {
			return f.Write(ctx, remove)
		}

		first, firstErr := f.vault.masters.unwrap(row, rows[row], "")
		second, secondErr := f.vault.masters.unwrap(row, content, "")
		if firstErr != nil || secondErr != nil {
			return nil //nolint:nilerr // the key counts as missing until an instance has its master secret
		}
		return f.Write(ctx, swap{Name: secondRow, Content: first.wrapSecond(secondRow, second)}, remove)
	})
}

// claim returns keytable.ErrOtherLog unless the log may destroy keys in the table.
func (f *follower) claim(ctx context.Context, force bool) error {
	ctx, cancel := context.WithTimeout(ctx, f.options.RequestMax)
	defer cancel()
	claim := f.newClaim()
	claim.Force = force
	err := f.Claim(ctx, claim)
	if err == nil || errors.Is(err, keytable.ErrOtherLog) {
		f.foreign.Store(err != nil)
	}
	return err
}

func (f *follower) newClaim() keytable.Claim {
	return keytable.Claim{Log: f.vault.host.Log, Realms: slices.Sorted(maps.Keys(f.vault.realms)), ReadPast: f.readPast}
}

// readPast implements [keytable.Claim.ReadPast] with the marks of this declaration.
func (f *follower) readPast(ctx context.Context, logID string, cuts []waltz.ID) (bool, error) {
	marks := f.marksOf(logID)
	rows, err := f.Get(ctx, marks...)
	for p, name := range marks {
		if isPast := cuts == nil || parseMark(rows[name]).id > cuts[p]; isPast && rows[name] != "" {
			return true, nil
		}
	}
	return false, err
}
