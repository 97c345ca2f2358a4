package keys

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
)

// pendingMax needs take about 50 MiB.
const pendingMax = 1 << 19

// Verifier checks that a backup has the keys of its events. It needs no master secret. Pass [Verifier.Visit] to
// [backup.VerifyEach], and then call [Verifier.Finish].
type Verifier struct {
	store     backup.Store
	hasKeys   bool
	elsewhere bool // the operator saves the keys in another way, so nothing is checked
	catalog   *contract.Catalog

	pendingMax int

	mu      sync.Mutex
	headers map[txn.Header]bool // of the records so far
	pending needs               // not looked up yet
	lacking needs
	unknown string // one of the realms that no service publishes
	err     error  // of the first lookup that has failed
}

// Findings is the result of a [Verifier].
type Findings struct {
	Gaps       backup.KeyGaps
	Tables     []string // the services that have events in the backup, but no root key
	NotChecked []string

	roots []string // of those tables, as in acceptedDir
}

// Count returns the number of people and tables whose keys are lacking.
func (f Findings) Count() int { return f.Gaps.People() + len(f.roots) }

// String names what is lacking.
func (f Findings) String() string {
	var all []string
	if len(f.Gaps) > 0 {
		all = append(all, fmt.Sprint("the keys of ", f.Gaps))
	}
	for _, service := range f.Tables {
		all = append(all, fmt.Sprintf("the table of keys of the service %q", service))
	}
	return strings.Join(all, ", and ")
}

// NewVerifier returns a verifier for a backup with some outline.
func NewVerifier(store backup.Store, o backup.Outline) *Verifier {
	return &Verifier{
		store: store, hasKeys: o.HasKeys, elsewhere: o.Heartbeat != nil && o.Heartbeat.KeysElsewhere,
		catalog: contract.Parse(o.Declarations), pendingMax: pendingMax,
		headers: map[txn.Header]bool{}, pending: needs{}, lacking: needs{},
	}
}

// Visit notes the sealed values of some records. It may be called concurrently.
func (v *Verifier) Visit(ctx context.Context, records record.Frame) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.elsewhere || !v.hasKeys && len(v.lacking) >= v.pendingMax { // all keys are lacking, so more of them tell nothing
		return
	}

	for r := range records.Trusted() {
		v.headers[r.Header] = true
	}

	v.pending.add(records)
	if len(v.pending) >= v.pendingMax {
		v.lookUp(ctx)
	}
}

// lookUp reads the shards after the records. A running backup writes them before, so no new key seems to be lacking.
func (v *Verifier) lookUp(ctx context.Context) {
	lacking := v.pending
	v.pending = needs{}
	if v.err == nil {
		lacking, v.err = lacking.lackingIn(ctx, v.store)
	}
	if v.err == nil {
		v.unknown = max(v.unknown, lacking.removeUnpublished(v.catalog))
		maps.Copy(v.lacking, lacking)
	}
}

// Finish also reads all other keys. Its error is the store's, or the first [*backup.DamageError].
func (v *Verifier) Finish(ctx context.Context) (f Findings, _ error) {
	if v.elsewhere {
		return f, nil
	}
	// A backup without personal data needs no right to list.
	if v.hasKeys || slices.ContainsFunc(v.catalog.Others(""), (*contract.Build).HasPersonalData) {
		if err := v.checkTables(ctx, &f); err != nil {
			return f, err
		}
	}

	v.lookUp(ctx)
	f.Gaps = v.lacking.gaps(v.catalog)
	if v.unknown != "" {
		f.NotChecked = append(f.NotChecked, "texts that look sealed, but are of no service's realm, such as of the realm with the ID "+v.unknown)
	}
	return f, v.err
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

func (v *Verifier) checkTables(ctx context.Context, f *Findings) error {
	tables, err := readTables(ctx, v.store)
	if err != nil {
		return err
	}
	for _, t := range tables {
		if err := t.verify(ctx, v.store); err != nil && v.hasKeys { // otherwise nothing was lost
			return err
		}
	}
	accepted, err := readShard(ctx, v.store, acceptedDir)
	if err != nil {
		return err
	}

	for _, b := range v.catalog.Others("") {
		hasEvents := false
		for _, k := range b.Kinds {
			hasEvents = hasEvents || v.headers[k.Header] && !k.ReadOnly
			if k.Opaque && b.HasPersonalData() && v.headers[k.Header] {
				f.NotChecked = xslices.AppendNew(f.NotChecked, fmt.Sprintf("the keys for events of the kind %q, whose own codec may hide sealed values", k.Name))
			}
		}
		if b.Keys == nil || slices.ContainsFunc(tables, func(t stored) bool { return t.rootID() == b.Keys.Root }) {
			continue
		}

		// Tokens and hidden values need the root key, too, but only the declarations say which one.
		if root := keytable.RootRow + "." + b.Keys.Root; b.Keys.Root != "" && hasEvents && !accepted.Names[root] {
			f.Tables = xslices.AppendNew(f.Tables, b.Service)
			f.roots = xslices.AppendNew(f.roots, root)
		} else {
			f.NotChecked = xslices.AppendNew(f.NotChecked, fmt.Sprintf("the table of keys of the service %q, which is not in this backup", b.Service))
		}
	}
	return nil
}

// Note hands the result of Finish to the backup's writer, which tells the status. It writes only if there is news.
func (v *Verifier) Note(ctx context.Context) error {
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

// Accept records that the keys which Finish has found lacking are lost for good. count must be [Findings.Count], so
// that an acceptance never covers more than the operator has seen.
func (v *Verifier) Accept(ctx context.Context, f Findings, count int) error {
	if f.Count() != count {
		return fmt.Errorf("nothing was accepted, because the backup lacks %s, which makes %d, and not %d", f, f.Count(), count)
	}

	accepted, err := readShard(ctx, v.store, acceptedDir)
	if err != nil {
		return err
	}
	maps.Copy(accepted.Names, v.lacking)
	for _, root := range f.roots {
		accepted.Names[root] = true
	}
	return accepted.writeNames(ctx, v.store)
}
