package keys

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
)

// Target is a table into which keys are loaded.
type Target struct {
	keytable.Table
	// Name chooses one of the backup's tables: by a service that uses it, or by the ID of its root key. It may be
	// empty if the backup has only one table, or if the target has its root key.
	Name string
	// IfLost leaves a table alone that has its root key. The backup may have a key that an erasure has destroyed
	// since, and once that person has a new key, the table has no tombstone to keep the old one out.
	IfLost bool
}

// Loaded is the result of [Load].
type Loaded struct {
	Inserted int
	Omitted  []string // the names of the backup's tables that no target has got
}

// Load inserts the keys and tombstones that some tables lack, and creates the tables if necessary. It can be repeated.
// If people's shards are damaged, it loads all others, and then returns the first [*backup.DamageError].
func Load(ctx context.Context, store backup.Store, targets []Target) (out Loaded, _ error) {
	// The databases come first, so that a wrong address or password shows before a long read of the backup.
	for _, target := range targets {
		if err := target.Create(ctx); err != nil {
			return out, err
		}
	}

	tables, err := readTables(ctx, store)
	if err != nil {
		return out, err
	}
	outline, _ := backup.ReadOutline(ctx, store) // without the head, the tables have only the IDs of their root keys
	l := loader{store: store, tables: tables, catalog: contract.Parse(outline.Declarations)}

	// Nothing is loaded unless each target has its table.
	var sources []stored
	for _, target := range targets {
		source, err := l.choose(ctx, target)
		if err != nil {
			return out, err
		}
		sources = append(sources, source)
	}

	for i, source := range sources {
		if err := l.load(ctx, source, targets[i]); err != nil {
			return out, err
		}
	}

	out.Inserted = l.inserted
	for _, t := range tables {
		if !slices.Contains(sources, t) {
			out.Omitted = append(out.Omitted, l.names(t)[0])
		}
	}
	return out, l.damage
}

type loader struct {
	store   backup.Store
	tables  []stored
	catalog *contract.Catalog

	inserted int
	damage   error // the first
}

// names returns the services that use a table, and then the ID of its root key.
func (l *loader) names(t stored) (all []string) {
	for _, b := range l.catalog.Others("") {
		if b.Keys != nil && b.Keys.Root == t.rootID() {
			all = xslices.AppendNew(all, b.Service)
		}
	}
	return append(all, t.rootID())
}

// choose returns the table of the backup that belongs into a target.
func (l *loader) choose(ctx context.Context, target Target) (stored, error) {
	rows, err := target.Get(ctx)
	if err != nil {
		return stored{}, err
	}

	fitting := slices.DeleteFunc(slices.Clone(l.tables), func(t stored) bool { return t.rootID() == "" })
	if len(fitting) == 0 {
		return stored{}, fmt.Errorf("%s has no keys of personal data, or has lost %s", l.store, l.tables[0].root.dir)
	}
	choices := xslices.Join(fitting, "; ", func(t stored) string { return strings.Join(l.names(t), " or ") })

	if target.Name != "" {
		fitting = slices.DeleteFunc(fitting, func(t stored) bool { return !slices.Contains(l.names(t), target.Name) })
		if len(fitting) == 0 {
			return stored{}, usage.Errorf("--keys-db: the backup has no table of keys for %q: its tables are %s", target.Name, choices)
		}
	}

	if own := keytable.KeyID(rows[keytable.RootRow]); own != "" {
		fitting = slices.DeleteFunc(fitting, func(t stored) bool { return t.rootID() != own })
		if len(fitting) == 0 {
			return stored{}, errOtherRoot
		}
	} else if target.Name == "" && len(l.tables) > 1 || len(fitting) > 1 {
		return stored{}, usage.Errorf("--keys-db: the backup has several tables of keys: give each its own database, as in --keys-db NAME=ADDRESS, with the names %s", choices)
	}
	return fitting[0], nil
}

func (l *loader) load(ctx context.Context, source stored, table Target) error {
	// An earlier target may be the same database, under another address.
	rows, err := table.Get(ctx)
	if err != nil {
		return err
	}
	rootKey := rows[keytable.RootRow]
	if rootKey != "" && keytable.KeyID(rootKey) != source.rootID() {
		return fmt.Errorf("%w: give each table of keys its own database", errOtherRoot)
	}
	if rootKey != "" && table.IfLost {
		return nil
	}

	l.damage = cmp.Or(l.damage, source.root.damage)
	for prefix := range source.root.Shards {
		people, err := source.readPeople(ctx, l.store, prefix)
		if err != nil {
			return err
		}
		n, err := people.load(ctx, table.Table)
		if err != nil {
			return err
		}
		l.inserted += n
		l.damage = cmp.Or(l.damage, people.damage)
	}

	// The root key is last, because a service starts once that is there.
	if rootKey != "" {
		return nil
	}
	return table.Write(ctx, keytable.Swap{Name: keytable.RootRow, Content: source.root.Rows[keytable.RootRow][0]}, keytable.RecordsOwners)
}
