package keys

import (
	"cmp"
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
)

// Load inserts the keys and tombstones that a table lacks, and creates the table if necessary. It can be repeated.
// If people's shards are damaged, it loads all others, and then returns the first [*backup.DamageError].
func Load(ctx context.Context, store backup.Store, table keytable.Table) (inserted int, _ error) {
	createErr := table.Create(ctx)
	root, rootKey, err := readRoots(ctx, store, table)
	if err = cmp.Or(createErr, err); err != nil || len(root.Rows) == 0 {
		return 0, cmp.Or(err, fmt.Errorf("%s has no keys of personal data, or has lost %s", store, root.dir))
	}

	for prefix := range root.Shards {
		people, err := readShard(ctx, store, prefix)
		n, loadErr := people.load(ctx, table)
		if err = cmp.Or(err, loadErr); err != nil {
			return inserted, err
		}
		inserted += n
		root.damage = cmp.Or(root.damage, people.damage)
	}

	// The root key is last, because a service starts once that is there.
	if rootKey == "" {
		err = table.Write(ctx, keytable.Swap{Name: keytable.RootRow, Content: root.Rows[keytable.RootRow][0]}, keytable.RecordsOwners)
	}
	return inserted, cmp.Or(err, root.damage)
}

// Verify reads all keys of a backup that has some. Its error is the store's, or the first [*backup.DamageError].
func Verify(ctx context.Context, store backup.Store) error {
	root, err := readShard(ctx, store, keytable.RootRow)
	for prefix := range root.Shards {
		if people, err := readShard(ctx, store, prefix); err != nil || people.damage != nil {
			return cmp.Or(err, people.damage)
		}
	}
	return cmp.Or(err, root.damage)
}

// readRoots returns the root key's shard and the table's root key. Either may be empty, but they must not differ.
func readRoots(ctx context.Context, store backup.Store, table keytable.Table) (*shard, string, error) {
	root, err := readShard(ctx, store, keytable.RootRow)
	rows, tableErr := table.Get(ctx)

	has, kept := rows[keytable.RootRow], root.Rows[keytable.RootRow]
	if has != "" && len(kept) > 0 && keytable.KeyID(has) != keytable.KeyID(kept[0]) {
		err = fmt.Errorf("%w: it has another root key than the backup", keytable.ErrOtherLog)
	}
	return root, has, cmp.Or(err, tableErr)
}
