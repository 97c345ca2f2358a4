package personal

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// unconfirmedRows each say that a standby may lack a key.
const unconfirmedRows = "unconfirmed."

// sealing has the keys of one execution of a decision. It stores new keys only just before the append, so a decision
// that declines leaves none.
type sealing struct {
	vault    *Vault
	keys     map[string]key // by row
	unstored []string
	texts    []Text
}

func (s *sealing) seal(ctx context.Context, subject, text string) (t Text, err error) {
	t, err = s.vault.sealWith(subject, text, func(row string) (k key, _ error) {
		if k, has := s.keys[row]; has {
			return k, nil
		}

		rows, err := s.vault.store.Get(ctx, row, unconfirmedRows+row)
		k = newKey()
		if err == nil && rows[row] != "" {
			k, err = s.vault.masters.unwrap(row, rows[row], "")
		}
		if err != nil {
			return k, err
		}

		if !isDurable(rows, row) {
			s.unstored = append(s.unstored, row)
		}
		s.keys[row] = k
		return k, nil
	})
	s.texts = append(s.texts, t)
	return t, err
}

// Finish implements extension.Work. If another decision has stored a key first, or the person was erased
// meanwhile, the decision runs again.
func (s *sealing) Finish(ctx context.Context) error {
	for _, row := range s.unstored {
		k, err := s.vault.durableKey(ctx, row, s.keys[row])
		if err != nil && !errors.Is(err, ErrErased) {
			return err
		}
		if k.id != s.keys[row].id {
			return txcontext.Again(context.Cause)
		}
	}
	return nil
}

func (v *Vault) sealWith(subject, text string, keyIn func(row string) (key, error)) (Text, error) {
	if subject == "" {
		return "", errors.New("seal a value: the subject is empty: pass the ID of the person")
	}
	person := v.realm.person(subject)
	k, err := keyIn(keytable.PersonRows + person)
	if err != nil {
		return "", err
	}

	v.recent.add(person, k)
	return k.seal(v.realm.id, person, text), nil
}

// isDurable reports whether a key has reached the synchronous standbys. A failed commit may be visible although no
// standby has it. So a key is unconfirmed until a write of its row has succeeded.
func isDurable(rows map[string]string, row string) bool {
	return rows[row] != "" && rows[unconfirmedRows+row] == ""
}

// durableKey returns the key in a row, and inserts the offered key if there is none. Of several callers, the first wins.
func (v *Vault) durableKey(ctx context.Context, row string, offered key) (key, error) {
	unconfirmed := unconfirmedRows + row
	rows, err := v.store.Get(ctx, row, unconfirmed)
	if err != nil {
		return key{}, err
	}

	if !isDurable(rows, row) {
		wrapped, err := v.masters.wrapNew(row, rows[keytable.RootRow], offered)
		if err == nil {
			err = v.store.Write(ctx, swap{Name: row, Content: wrapped}, swap{Name: unconfirmed, Content: "-"})
		}
		if err == nil {
			_ = v.store.Write(ctx, swap{Name: unconfirmed, Old: "-"}) // after a failure, the next caller confirms the key again
			rows, err = v.store.Get(ctx, row)
		}
		if err != nil {
			return key{}, err
		}
	}
	return v.masters.unwrap(row, rows[row], "")
}

// confirm makes sure that the table has the keys of a committed transaction. A failover can lose a key, while the
// client sends the append again to the new primary.
func (f *follower) confirm(ctx context.Context, w extension.Work, transaction any) error {
	texts := collect(transaction)
	if s, has := w.(*sealing); has {
		texts = append(texts, s.texts...) // the transaction may have them in other types
	}
	texts = slices.DeleteFunc(texts, func(t Text) bool { return f.vault.recent.get(parse(t)).id == "" })

	ctx, cancel := context.WithTimeout(ctx, f.options.RequestMax)
	defer cancel()
	pauses := retry.Backoff{Min: 10 * time.Millisecond, Max: time.Second}
	for {
		_, _, err := f.vault.keysOf(ctx, f.Get, texts)
		if !errors.Is(err, waltz.ErrUnavailable) || pauses.Wait(ctx) != nil {
			return err
		}
	}
}

// recoverKey looks further for the key of a value, if its person's row has other content. If this instance has sealed
// the value lately, it stores the key again.
//
// By then, a retry of the request may have given the person another key. The lost key then gets a row of its own,
// where the person's key wraps it. So an erasure still has only one key to destroy.
func (v *Vault) recoverKey(ctx context.Context, s sealed, content string) (key, error) {
	row := keytable.PersonRows + s.person
	kept := v.recent.get(s)
	first, err := v.masters.unwrap(row, content, "")
	if kept.id != "" {
		first, err = v.durableKey(ctx, row, kept)
	}
	if err != nil || first.id == s.key {
		return first, err
	}

	row += "." + s.key
	if kept.id != "" {
		return kept, v.store.Write(ctx, swap{Name: row, Content: first.wrapSecond(row, kept)})
	}
	rows, err := v.store.Get(ctx, row)
	if err != nil {
		return key{}, err
	}
	return first.unwrapSecond(row, rows[row])
}

const (
	// recentFor is longer than a failover takes. A key stays in memory at most twice as long.
	recentFor = 5 * time.Minute
	// recentMax keys take about 6 MiB.
	recentMax = 1 << 15
)

// recentKeys has the keys with which an instance has sealed lately, in two generations. They only replace missing
// rows, and never open a value of an erased person.
type recentKeys struct {
	mu         sync.Mutex
	young, old map[string]key
	began      time.Time
}

func (r *recentKeys) add(person string, k key) {
	r.expire()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.young[person+k.id] = k
}

// get returns the key of a value, or the zero key.
func (r *recentKeys) get(s sealed) key {
	r.mu.Lock()
	defer r.mu.Unlock()
	if k, has := r.young[s.person+s.key]; has {
		return k
	}
	return r.old[s.person+s.key]
}

func (r *recentKeys) expire() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.young) >= recentMax || time.Since(r.began) > recentFor {
		r.old = r.young
		r.young = map[string]key{}
		r.began = time.Now()
	}
}
