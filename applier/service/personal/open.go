package personal

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
)

// metadataWait is how long a start waits for the log's metadata, without which a service must still start.
const metadataWait = 2 * time.Second

var errNoRoot = errors.New("the table of keys has no root key yet")

func (d declaration) Open(ctx context.Context, o *service.Options, host extension.Host) (part extension.Part, err error) {
	v := &Vault{host: host, erasures: d.erasures, declared: d.describe(o, host)}
	v.deriveRealms(key{})
	part = extension.None()
	part.State = v
	part.Keys = v.declared
	part.CheckRequest = checkRequest
	part.Conceal = v.conceal

	if host.Log == nil {
		v.realm = key{"00000000", make([]byte, 32)} // tokens are the same in each run of a test
		for name := range v.realms {
			v.realms[name] = v.realm
		}
		v.masters = masters{make([]byte, 32)}
		rows := memory{}
		v.store = rows
		part.Committed = func(transaction any) {
			for row := range v.erasedBy(transaction) {
				rows[row] = keytable.Erased
			}
		}
		return part, nil
	}

	f := newFollower(v, o, d.checkEvery)
	v.store = f
	part.Run = f.run
	part.Confirm = f.confirm
	part.KeysHeld = f.foreign.Load
	if f.Table, err = host.OpenKeys(); err == nil {
		part.Close = f.DB.Close
		err = f.prepare(ctx)
	}
	if !host.Migrating {
		part.Review = f.review
		part.Erasing = f.erasing
	}

	if host.Inspecting { // a plan checks what it can without the keys
		f.locked = err
		return part, nil
	}
	return part, err
}

// describe returns what the service publishes.
func (d declaration) describe(o *service.Options, host extension.Host) *contract.Keys {
	own := cmp.Or(o.KeysRealm, o.Name)
	k := &contract.Keys{Realm: own, Erasing: map[string][]string{own: {}}}
	for _, e := range d.erasures {
		if host.Program.ByType[e.kind] == nil { // a sandbox opens despite the error of Check
			continue
		}
		realm := cmp.Or(e.realm, own)
		kinds := append(k.Erasing[realm], host.Program.ByType[e.kind].Name)
		slices.Sort(kinds)
		k.Erasing[realm] = slices.Compact(kinds)
	}
	return k
}

func (f *follower) prepare(ctx context.Context) (err error) {
	v := f.vault
	if v.host.Migrating && !strings.Contains(f.options.KeysSecret, ",") { // it needs a secret only to replace another
		return f.Create(ctx)
	}
	if v.masters, err = parseSecrets(f.options.KeysSecret); err != nil {
		return err
	}
	if v.host.Migrating {
		if err := f.Create(ctx); err != nil {
			return err
		}
		return f.rotate(ctx)
	}

	root, err := f.readRoot(ctx)
	if errors.Is(err, errNoRoot) {
		err = f.allowFirstRoot(ctx)
	}
	if err == nil && !v.host.Inspecting {
		root, err = v.durableKey(ctx, keytable.RootRow, newKey())
	}
	f.RootID = root.id
	v.declared.Root = root.id
	v.deriveRealms(root)
	v.declared.RealmID = v.realm.id
	return err
}

func (f *follower) readRoot(ctx context.Context) (key, error) {
	exists, err := f.Exists(ctx)
	if err != nil {
		return key{}, keytable.Unavailable(err)
	}
	if !exists {
		return key{}, errNoRoot
	}

	rows, err := f.Table.Get(ctx)
	if err != nil {
		return key{}, err
	}
	if rows[keytable.RootRow] == "" {
		return key{}, errNoRoot
	}
	return f.vault.masters.root(rows)
}

// allowFirstRoot creates the table, unless the log shows that its keys are in another one. So a refused start leaves
// nothing in the way of a dump.
func (f *follower) allowFirstRoot(ctx context.Context) error {
	var refusal error
	for e, err := range f.history(ctx, extension.Scanned{}) {
		if err != nil || len(collect(e.value)) > 0 {
			refusal = cmp.Or(err, ErrKeyMissing)
			break
		}
	}
	if f.vault.host.Inspecting {
		return cmp.Or(refusal, errNoRoot)
	}

	// The instance repeats this check when it publishes its build.
	limited, cancel := context.WithTimeout(ctx, metadataWait)
	defer cancel()
	if catalog, err := contract.Load(limited, f.vault.host.Log); err == nil && refusal == nil {
		refusal = catalog.CheckRoot(f.vault.declared)
	}

	// Another instance may have made the root key meanwhile, and used it.
	if _, err := f.readRoot(ctx); !errors.Is(err, errNoRoot) {
		return err
	}
	if refusal != nil {
		return refusal
	}

	if err := f.Create(ctx); err != nil {
		return err
	}
	return f.claim(ctx, true)
}
