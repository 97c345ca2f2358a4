package keys

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/text/plural"
)

// pendingMax needs take about 50 MiB.
const pendingMax = 1 << 19

// Verifier checks that a backup has the keys of its events. It needs no master secret. Pass [Verifier.Visit] to
// [backup.VerifyEach], and then call [Verifier.Finish].
type Verifier struct {
	store   backup.Store
	hasKeys bool // otherwise nothing is listed, which needs a further right
	catalog *contract.Catalog

	mu      sync.Mutex
	headers map[txn.Header]bool // of the records so far
	pending needs               // not looked up yet
	lacking needs
	err     error // of the first lookup that has failed
}

// NewVerifier returns a verifier for a backup with some outline.
func NewVerifier(store backup.Store, o backup.Outline) *Verifier {
	return &Verifier{
		store: store, hasKeys: o.HasKeys, catalog: contract.Parse(o.Declarations),
		headers: map[txn.Header]bool{}, pending: needs{}, lacking: needs{},
	}
}

// Visit notes the sealed values of some records. It may be called concurrently.
func (v *Verifier) Visit(ctx context.Context, records record.Frame) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for r := range records.Trusted() {
		v.headers[r.Header] = true
	}

	v.pending.add(records)
	if len(v.pending) >= pendingMax {
		v.lookUp(ctx)
	}
}

// lookUp reads the shards after the records. A running backup writes them before, so no new key seems to be lacking.
func (v *Verifier) lookUp(ctx context.Context) {
	lacking := v.pending
	v.pending = needs{}
	if v.hasKeys && v.err == nil {
		lacking, v.err = lacking.lackingIn(ctx, v.store)
	}
	if v.err == nil {
		maps.Copy(v.lacking, lacking)
	}
}

// Finish returns the people whose key is lacking, and says what could not be checked. It also reads all other keys.
// Its error is the store's, or the first [*backup.DamageError].
func (v *Verifier) Finish(ctx context.Context) (_ backup.KeyGaps, notChecked []string, _ error) {
	if v.hasKeys {
		tables, err := readTables(ctx, v.store)
		if err != nil {
			return nil, nil, err
		}
		for _, t := range tables {
			if err := t.verify(ctx, v.store); err != nil {
				return nil, nil, err
			}
		}
		notChecked = v.notChecked(tables)
	}

	v.lookUp(ctx)
	return v.lacking.gaps(v.catalog), notChecked, v.err
}

func (t stored) verify(ctx context.Context, store backup.Store) error {
	for prefix := range t.root.Shards {
		people, err := t.readPeople(ctx, store, prefix)
		if err != nil {
			return err
		}
		if people.damage != nil {
			return people.damage
		}
	}
	return t.root.damage
}

func (v *Verifier) notChecked(tables []stored) (all []string) {
	for _, b := range v.catalog.Others("") {
		for _, k := range b.Kinds {
			if k.Opaque && b.HasPersonalData() && v.headers[k.Header] {
				all = xslices.AppendNew(all, fmt.Sprintf("the keys for events of the kind %q, whose own codec may hide sealed values", k.Name))
			}
		}

		// Tokens need the root key, but don't say which one.
		if b.Keys != nil && !slices.ContainsFunc(tables, func(t stored) bool { return t.rootID() == b.Keys.Root }) {
			all = xslices.AppendNew(all, fmt.Sprintf("the table of keys of the service %q, which is not in this backup", b.Service))
		}
	}
	return all
}

// Note hands the result of Finish to the backup's writer, which tells the status. It writes only if there is news.
func (v *Verifier) Note(ctx context.Context) error {
	if !v.hasKeys {
		return nil
	}
	noted, err := readShard(ctx, v.store, lackingDir)
	if err != nil {
		return err
	}

	// The writer removes the keys that have arrived. It may have noted others since the records were read.
	all := needs(maps.Clone(noted.Names))
	maps.Copy(all, v.lacking)
	if len(all) == len(noted.Names) {
		return nil
	}
	noted.Names = all.limited()
	return noted.writeNames(ctx, v.store)
}

// Accept records that the keys which Finish has found lacking are lost for good. people must be their number, so
// that an acceptance never covers more than the operator has seen.
func (v *Verifier) Accept(ctx context.Context, people int) error {
	if !v.hasKeys {
		return fmt.Errorf("nothing was accepted, because %s has no keys at all", v.store)
	}
	if found := v.lacking.gaps(v.catalog).People(); found != people {
		return fmt.Errorf("nothing was accepted, because the backup lacks the keys of %s, and not of %d", plural.People(found), people)
	}

	accepted, err := readShard(ctx, v.store, acceptedDir)
	if err != nil {
		return err
	}
	maps.Copy(accepted.Names, v.lacking)
	return accepted.writeNames(ctx, v.store)
}
