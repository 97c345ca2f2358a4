package keys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
)

// tablesDir lists the root keys of all tables but the first. Releases before 0.8.0 know only the first table.
const tablesDir = backup.KeysDir + "tables/"

// errOtherRoot means that a table is none of those that a backup has.
var errOtherRoot = fmt.Errorf("%w: it has another root key than the backup", keytable.ErrOtherLog)

// stored is the copy of one table in a backup. A table is known by the ID of its root key.
type stored struct {
	dir  string // has the folders of its shards
	root *shard
}

func readStored(ctx context.Context, store backup.Store, dir string) (stored, error) {
	root, err := readShard(ctx, store, dir+keytable.RootRow+"/")
	return stored{dir: dir, root: root}, err
}

// rootID returns "" if the root key's shard is lost, or was not written yet.
func (t stored) rootID() string {
	if kept := t.root.Rows[keytable.RootRow]; len(kept) > 0 {
		return keytable.KeyID(kept[0])
	}
	return ""
}

func (t stored) readPeople(ctx context.Context, store backup.Store, prefix string) (*shard, error) {
	return readShard(ctx, store, t.dir+prefix+"/")
}

func furtherDir(rootID string) string { return backup.KeysDir + "table." + rootID + "/" }

// readTables returns the first table of a backup, even if that is empty, and then all further ones.
func readTables(ctx context.Context, store backup.Store) ([]stored, error) {
	further, err := readShard(ctx, store, tablesDir)
	if err != nil {
		return nil, err
	}

	dirs := []string{backup.KeysDir}
	for _, id := range slices.Sorted(maps.Keys(further.Names)) {
		dirs = append(dirs, furtherDir(id))
	}

	var all []stored
	for _, dir := range dirs {
		t, err := readStored(ctx, store, dir)
		if err != nil {
			return nil, err
		}
		all = append(all, t)
	}

	// A damaged list hides further tables, so those who read the first table report it.
	all[0].root.damage = cmp.Or(all[0].root.damage, further.damage)
	return all, nil
}

// placeTables returns the folder for each of some root keys, and lists the new ones in the backup. A further table
// is accepted only beside one that the backup has, so a wrong address is not taken for a second table.
func placeTables(ctx context.Context, store backup.Store, rootIDs []string) (dirs []string, _ error) {
	if len(slices.Compact(slices.Sorted(slices.Values(rootIDs)))) < len(rootIDs) {
		return nil, errors.New("two of the tables have the same root key, so they are one table, or copies of it: name only the one that the services use")
	}

	first, err := readStored(ctx, store, backup.KeysDir)
	if err != nil {
		return nil, err
	}
	further, err := readShard(ctx, store, tablesDir)
	if err != nil {
		return nil, err
	}

	firstID := first.rootID()
	isKnown := func(id string) bool { return id == firstID || further.Names[id] }
	if firstID != "" && !slices.ContainsFunc(rootIDs, isKnown) {
		return nil, fmt.Errorf("%w; to add a further table, repeat --keys-db with the earlier one", errOtherRoot)
	}

	for _, id := range rootIDs {
		if firstID == "" && !further.Names[id] {
			firstID = id
		}
		if id == firstID {
			dirs = append(dirs, backup.KeysDir)
			continue
		}
		further.Names[id] = true
		dirs = append(dirs, furtherDir(id))
	}
	return dirs, further.writeNames(ctx, store)
}
