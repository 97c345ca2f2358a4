package personal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/fingerprint"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/waltz"
)

var (
	// ErrErased means that a person was erased. It comes inside a service.Decline, so an effect that returns the
	// error ends its task.
	ErrErased = errors.New("this person's data was erased")
	// ErrKeyMissing means that a key was lost, although its person was not erased.
	ErrKeyMissing = keytable.ErrKeyMissing

	errRealm  = errors.New("a sealed value is of another realm: to open another service's values, use its table of keys, and " + adviceForRealms)
	errOpened = errors.New("the decision has opened a personal.Text before it has put its transaction, which could leak the value into the log: compare tokens, or open it outside of the decision or after PutOnce")
)

const adviceForRealms = `follow its erasing kinds, and declare each with personal.ErasedBy(…).In("its realm")`

// Vault seals and opens the values of one service. It asks the table for each key. Its methods may be called concurrently.
type Vault struct {
	host     extension.Host
	erasures []Erasure
	masters  masters
	declared *contract.Keys
	realm    key            // in which it seals
	realms   map[string]key // whose values it opens, by name
	store    store
	recent   recentKeys
}

// store has the rows of a vault: a follower in a service, and memory in a sandbox.
type store interface {
	// Get returns rows as they are, and current returns them after all erasures that were committed before the call.
	Get(ctx context.Context, names ...string) (map[string]string, error)
	current(ctx context.Context, names ...string) (map[string]string, error)
	Write(ctx context.Context, swaps ...swap) error
	noteMissing(ctx context.Context, texts []Text) error
}

type memory map[string]string

func (m memory) noteMissing(context.Context, []Text) error                     { return nil }
func (m memory) Get(context.Context, ...string) (map[string]string, error)     { return m, nil }
func (m memory) current(context.Context, ...string) (map[string]string, error) { return m, nil }

func (m memory) Write(_ context.Context, swaps ...swap) error {
	for _, s := range swaps {
		m[s.Name] = s.Content
	}
	return nil
}

func (v *Vault) deriveRealms(root key) {
	v.realms = map[string]key{}
	for name := range v.declared.Erasing {
		v.realms[name] = root.realm(name)
	}
	v.realm = v.realms[v.declared.Realm]
}

// opens reports whether the service follows the erasures of the realm with an ID.
func (v *Vault) opens(id string) bool {
	for _, realm := range v.realms {
		if realm.id == id {
			return true
		}
	}
	return false
}

// conceal keeps a reader of the log from testing guesses against the hash of a request, or comparing two requests.
func (v *Vault) conceal(scopedKey string, lock waltz.LockID) waltz.LockID {
	return fingerprint.RequestLock.Text(v.realm.mac("request", scopedKey, fmt.Sprintf("%016x", lock.Hash())))
}

// erasedBy returns the rows of the people whom a transaction erases.
func (v *Vault) erasedBy(transaction any) map[string]erasing {
	all := map[string]erasing{}
	for _, e := range v.erasures {
		if e.kind != reflect.TypeOf(transaction) {
			continue
		}
		if subject := e.subject(transaction); subject != "" {
			by := rule{cmp.Or(e.realm, v.declared.Realm), v.host.Program.ByType[e.kind].Name}
			all[keytable.PersonRows+v.realms[by.realm].person(subject)] = erasing{rule: by, subject: subject}
		}
	}
	return all
}

// erasing says by which rule a transaction erases whom.
type erasing struct {
	rule
	subject string
}

// Token returns the same token for the same purpose, such as "email", and the same bytes. A token is not erased:
// whoever has the keys and the master secret can always confirm a guess of its value.
func (v *Vault) Token(purpose, value string) Token {
	return Token("token1." + v.realm.id + "." + v.realm.mac("token", purpose, value))
}

// Seal encrypts a string with the key of a subject, which is the ID of a person. A new key is durable before Seal
// returns. Each call gives another Text. Once the key is destroyed, the error is [ErrErased].
func (v *Vault) Seal(ctx context.Context, subject, text string) (Text, error) {
	return v.sealWith(subject, text, func(row string) (key, error) { return v.durableKey(ctx, row, newKey()) })
}

// Open returns the string in a Text. The error is [ErrErased] if an erasure of its person was committed before the
// call, by any instance. Open waits at most for Options.RequestMax. A decision can put no transaction after Open.
func (v *Vault) Open(ctx context.Context, t Text) (string, error) {
	all, err := v.OpenAll(ctx, t)
	text, found := all[t]
	if err == nil && !found {
		err = service.Decline(ErrErased)
	}
	return text, err
}

// OpenAll is like [Vault.Open], with one query for up to 500 values. The result lacks the values of erased persons,
// which is no error. With [ErrKeyMissing], it has all values that could be opened.
func (v *Vault) OpenAll(ctx context.Context, texts ...Text) (map[Text]string, error) {
	opened, complete, err := v.open(ctx, texts)
	if !complete {
		err = errors.Join(err, ErrKeyMissing)
	}
	return opened, err
}

// OpenAvailable is like [Vault.OpenAll], but treats a person whose key is missing like an erased one. Use it for
// lists, which one lost key should not break. The status reports the loss.
func (v *Vault) OpenAvailable(ctx context.Context, texts ...Text) (map[Text]string, error) {
	opened, _, err := v.open(ctx, texts)
	return opened, err
}

func (v *Vault) open(ctx context.Context, texts []Text) (_ map[Text]string, complete bool, _ error) {
	v.host.ForbidPut(ctx, errOpened)
	keys, missing, err := v.keysOf(ctx, v.store.current, texts)

	opened := map[Text]string{"": ""}
	for _, t := range texts {
		switch s := parse(t); {
		case t == "" || err != nil:
		case s.header == "":
			err = errNotSealed
		case !v.opens(s.realm):
			err = errRealm
		case keys[t].id != "":
			opened[t], err = keys[t].open(s)
			extension.NoteOpened(ctx, opened[t])
		}
	}

	if err == nil && len(missing) > 0 {
		err = v.store.noteMissing(ctx, missing)
	}
	return opened, len(missing) == 0, err
}

// keysOf returns the keys that exist, and the values whose keys are missing. It skips tokens and other realms.
func (v *Vault) keysOf(ctx context.Context, read func(context.Context, ...string) (map[string]string, error), texts []Text) (_ map[Text]key, missing []Text, _ error) {
	keys := map[Text]key{}
	for page := range slices.Chunk(texts, keytable.PageRows) {
		values := xslices.Map(page, parse)
		names := xslices.Map(values, func(s sealed) string { return keytable.PersonRows + s.person })
		rows, err := read(ctx, names...)
		if err != nil {
			return nil, nil, err
		}

		for i, s := range values {
			k, err := v.masters.unwrap(names[i], rows[names[i]], s.key)
			if errors.Is(err, ErrKeyMissing) {
				k, err = v.recoverKey(ctx, s, rows[names[i]])
			}

			// A key that no secret unwraps counts as missing, so that it stops no erasure.
			switch {
			case err == nil:
				keys[page[i]] = k
			case errors.Is(err, waltz.ErrUnavailable):
				return nil, nil, err
			case v.opens(s.realm) && !errors.Is(err, ErrErased):
				missing = append(missing, page[i])
			}
		}
	}
	return keys, missing, nil
}
