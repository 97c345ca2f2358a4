package personal

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/peers"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
)

// rotationRow announces a new master secret. It has a random key that is wrapped with that secret, after a question
// mark. A running instance that can't unwrap the key objects by deleting the row.
const rotationRow = "rotation"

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

	// Instances wrap new keys with the old secret until the first pass ends.
	if err := cmp.Or(f.rewrap(ctx), f.rewrap(ctx)); err != nil {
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
	rows, err := f.Get(ctx, rotationRow)
	if root, _ := first.root(rows); err != nil || root.id != "" { // instances need that secret already
		return "", err
	}

	f.options.Logger.Info("asking whether all running instances have the new master secret", "wait", 3*f.checkEvery)
	question := "?" + first.wrap(rotationRow, newKey())
	if err := f.Write(ctx, swap{Name: rotationRow, Old: rows[rotationRow], Content: question}); err != nil {
		return "", err
	}
	_ = retry.Sleep(ctx, 3*f.checkEvery) // if ctx has ended, the next query fails
	rows, err = f.Get(ctx, rotationRow)
	if err := cmp.Or(err, f.Write(ctx, swap{Name: rotationRow, Old: question})); err != nil || rows[rotationRow] != question {
		return "a running instance lacks the new secret: restart the instances of all services with both secrets, and then run migrate again", err
	}

	ctx, cancel := context.WithTimeout(ctx, f.options.RequestMax)
	defer cancel()
	catalog, err := contract.Load(ctx, f.vault.host.Log)
	if err != nil && !peers.Unusable(err) {
		return "", err
	}
	for _, b := range cmp.Or(catalog, &contract.Catalog{}).Others("") {
		if b.Keys == nil && b.HasPersonalData() && len(b.Instances) > 0 {
			return "the service " + b.Service + " seems to run on a Waltz before 0.7.0, which can't tell its secrets: upgrade or stop it, and then run migrate again", nil
		}
	}
	return "", nil
}

// objectToRotation answers an announcement. A copy of the log must not hold up production.
func (f *follower) objectToRotation(ctx context.Context, question string) error {
	k, _ := f.vault.masters.unwrap(rotationRow, strings.TrimPrefix(question, "?"), "")
	if question == "" || k.id != "" || f.foreign.Load() {
		return nil
	}
	return f.Write(ctx, swap{Name: rotationRow, Old: question})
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
