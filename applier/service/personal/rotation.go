package personal

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/internal/servicestate/keytable"
)

// rotate wraps all keys with the first secret, unless that would harm others. It then only warns, because
// pipelines run migrate before the very deploy that brings the instances the new secret.
func (f *follower) rotate(ctx context.Context) error {
	if _, err := f.readRoot(ctx); errors.Is(err, errNoRoot) {
		return nil
	} else if err != nil {
		return err
	}

	obstacle, err := f.announceRotation(ctx)
	if err != nil {
		return err
	}
	if obstacle != "" {
		f.options.Logger.Warn("the master secret is NOT replaced yet, so keep the old one", "reason", obstacle)
		return nil
	}

	if err := f.rewrap(ctx); err != nil {
		return err
	}

	// Instances have wrapped new keys with the old secret until the first pass has ended.
	if err := f.rewrap(ctx); err != nil {
		return err
	}
	f.options.Logger.Info("the master secret is replaced: all keys of personal data are wrapped with the first secret")
	return nil
}

// announceRotation returns why the secret must not be replaced now, or "".
func (f *follower) announceRotation(ctx context.Context) (obstacle string, _ error) {
	if err := f.claim(ctx, false); errors.Is(err, keytable.ErrOtherLog) {
		return err.Error() + ": " + adviceForCopies, nil
	} else if err != nil {
		return "", err
	}

	first := f.vault.masters[:1]
	rows, err := f.Get(ctx)
	if root, _ := first.root(rows); err != nil || root.id != "" { // instances need that secret already
		return "", err
	}

	if agreed, err := f.propose(ctx, rotationRow, "?"+first.wrap(rotationRow, newKey())); !agreed {
		return "a running instance lacks the new secret: restart the instances of all services with both secrets, and then run migrate again", err
	}
	return "", nil
}

// rewrap wraps all keys with the first secret. The root key's row is the last, so that secret alone starts no service earlier.
func (f *follower) rewrap(ctx context.Context) error {
	m := f.vault.masters
	return f.Each(ctx, "", func(name, content string) error {
		if done, _ := m[:1].unwrap(name, content, ""); done.id != "" || !keyFormat.MatchString(content) {
			return nil
		}
		k, err := m.unwrap(name, content, "")
		if err != nil {
			return err
		}
		return f.Write(ctx, swap{Name: name, Old: content, Content: m.wrap(name, k)})
	})
}
