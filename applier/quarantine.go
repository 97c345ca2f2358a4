package applier

import (
	"encoding/json"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/digest"
	"github.com/waltz-log/waltz/applier/internal/viewkey"
	"github.com/waltz-log/waltz/waltz"
)

// quarantine is the set of keys of open letters. Transactions that change one of these
// keys must wait. It holds only hashes of the keys. If two keys have the same hash, a
// transaction may wait without need, but every transaction that must wait does.
type quarantine struct {
	seed   maphash.Seed
	keys   map[uint64]struct{}
	held   int   // number of letters that are held
	digest int64 // of all letters
}

func newQuarantine() *quarantine {
	return &quarantine{seed: maphash.MakeSeed(), keys: make(map[uint64]struct{})}
}

func (q *quarantine) add(keys []string) {
	for _, k := range keys {
		if _, waitsOnly := viewkey.Parse(k); !waitsOnly {
			q.keys[maphash.String(q.seed, k)] = struct{}{}
		}
	}
}

// blocks reports whether one of the keys is in quarantine.
func (q *quarantine) blocks(keys []string) bool {
	if len(q.keys) == 0 {
		return false
	}
	for _, k := range keys {
		k, _ = viewkey.Parse(k)
		if _, in := q.keys[maphash.String(q.seed, k)]; in {
			return true
		}
	}
	return false
}

// encodeKeys returns keys as they are stored in the database.
func encodeKeys(keys []string) string {
	if len(keys) == 0 {
		return ""
	}
	text, _ := json.Marshal(keys) // strings can't fail
	return string(text)
}

// decodeKeys is the reverse of encodeKeys.
func decodeKeys(text string) ([]string, error) {
	if text == "" {
		return nil, nil
	}
	var keys []string
	if err := json.Unmarshal([]byte(text), &keys); err != nil {
		return nil, fmt.Errorf("view keys %q are not a JSON array of strings: %w", text, err)
	}
	return keys, nil
}

// keysChanged returns the keys that an item changes, in the form that they have after
// they were stored in the database: valid UTF-8, sorted, and each only once.
func (b *batch) keysChanged(item int) (keys []string, err error) {
	defer recoverInto(&err)
	for _, c := range b.calls[b.items[item].calls:b.callsFrom(item+1)] {
		if named := b.handlers[c.handler].keys; named != nil {
			keys = append(keys, named(b.buckets[c.handler], int(c.record))...)
		}
	}
	for i := range keys {
		keys[i] = strings.ToValidUTF8(keys[i], "\uFFFD")
	}
	slices.Sort(keys)
	return slices.Compact(keys), nil
}

// setAside describes the items that a step sets aside instead of applying them.
type setAside struct {
	letters []Letter
	keys    [][]string // keys of each letter
	skipped int
}

// items returns the number of items that are set aside.
func (s *setAside) items() int { return len(s.letters) + s.skipped }

// hold finds the items of a part that must wait behind a key in quarantine, and those
// that must wait behind these items. The other items have no key in common with them, so
// they may be applied first. If the function for Keyed fails for an item, hold returns
// that item and the error.
func (b *batch) hold(p part, q *quarantine, instance string) (aside setAside, at int, err error) {
	if len(q.keys) == 0 && !b.holding {
		return aside, unknown, nil
	}
	b.holding = true
	behind := &quarantine{seed: q.seed, keys: make(map[uint64]struct{})}
	for i := p.from; i < p.to; i++ {
		keys, err := b.keysChanged(i)
		if err != nil {
			b.items[i].err = fmt.Errorf("get the keys that it changes: %w", err)
			return aside, i, b.items[i].err
		}
		held := q.blocks(keys) || behind.blocks(keys)
		for c := int(b.items[i].calls); c < b.callsFrom(i+1); c++ {
			b.calls[c].held = held
		}
		if !held {
			continue
		}
		behind.add(keys)
		c := b.items[i].c
		aside.letters = append(aside.letters, Letter{
			Committed: c, State: LetterHeld, Kind: b.kindOf(c.Header), ViewKeys: encodeKeys(keys), Instance: instance,
		})
		aside.keys = append(aside.keys, keys)
	}
	return aside, unknown, nil
}

// noteSetAside adds letters that were stored in the database.
func (q *quarantine) noteSetAside(aside *setAside) {
	for i := range aside.letters {
		q.addLetter(&aside.letters[i], aside.keys[i])
	}
}

// addLetter adds an open letter, which changes some keys.
func (q *quarantine) addLetter(l *Letter, keys []string) {
	q.add(keys)
	q.digest += digest.Of(l.ID)
	if l.State == LetterHeld {
		q.held++
	}
}

// matches reports whether these are the letters of a row.
func (q *quarantine) matches(row driver.Row) bool {
	return q.held == row.Held && (q.digest == row.Digest || !digest.Known(row.Open, row.Digest))
}

// expect returns the expectation of a step that knows the digest of the letters up to a transaction.
// If no handler has keys, nothing ever waits behind a letter, and the step does not depend on them.
func (p *partition) expect(known int64, through waltz.ID) driver.Expectation {
	keyed := slices.ContainsFunc(p.a.handlers, func(h handler) bool { return h.keys != nil })
	return driver.Expectation{Compare: keyed, Digest: known, Through: through}
}

// exceeds returns an error if the quarantine would become too large.
func (q *quarantine) exceeds(limit int, aside *setAside, view string, p waltz.Partition) error {
	held, keys := q.held, len(q.keys)
	for i := range aside.letters {
		if aside.letters[i].State == LetterHeld {
			held++
		}
		for _, k := range aside.keys[i] {
			if !q.blocks([]string{k}) {
				keys++
			}
		}
	}
	if len(aside.letters) > 0 && (held > limit || keys > limit) {
		return quarantineFullError(view, p, held, keys, limit)
	}
	return nil
}
