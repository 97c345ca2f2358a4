package keys

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
)

// These folders each have a list of needs.
const (
	// lackingDir has keys that the backup is known to lack, so that its writer remembers them through a restart.
	lackingDir = backup.KeysDir + "lacking/"
	// acceptedDir has the keys whose loss an operator has accepted, and root keys as "vault.ID".
	acceptedDir = backup.KeysDir + "accepted/"
)

// notedMax limits the needs in lackingDir, because the writer looks for all of them at each scan.
const notedMax = 1000

// shardsAtOnce is the number of shards that are read or written at the same time.
const shardsAtOnce = 8

var sealedHeader = regexp.MustCompile(`sealed1\.([0-9a-f]{8}\.[0-9a-f]{32}\.[0-9a-f]{8})\.`)

// needs is a set of the keys that sealed values need. Each is "REALM.PERSON.ID", as in the header of a value.
type needs map[string]bool

// splitNeed returns the ID of the realm, the person's row in the table, and the ID of the key.
func splitNeed(need string) (realm, row, id string) {
	realm, rest, _ := strings.Cut(need, ".")
	person, id, _ := strings.Cut(rest, ".")
	return realm, keytable.PersonRows + person, id
}

// prefixOf returns the name of the shard that has a row.
func prefixOf(row string) string { return row[:min(len(row), prefixLen)] }

// add finds the sealed values in some records. It needs no master secret.
func (n needs) add(records record.Frame) {
	for _, match := range sealedHeader.FindAllSubmatch(records, -1) {
		n[string(match[1])] = true
	}
}

func (n needs) byShard() map[string][]string {
	shards := map[string][]string{}
	for need := range n {
		_, row, _ := splitNeed(need)
		shards[prefixOf(row)] = append(shards[prefixOf(row)], need)
	}
	return shards
}

// lackingIn returns the needs for which no table of a backup has the key or a tombstone, unless their loss is accepted.
func (n needs) lackingIn(ctx context.Context, store backup.Store) (needs, error) {
	lacking := maps.Clone(n)
	if len(n) == 0 {
		return lacking, nil
	}
	tables, err := readTables(ctx, store)
	if err != nil {
		return nil, err
	}

	var mu sync.Mutex
	shards := n.byShard()
	for _, t := range tables {
		// A restore loads only the shards that the root key's shard lists.
		prefixes := slices.DeleteFunc(slices.Collect(maps.Keys(shards)), func(prefix string) bool { return !t.root.Shards[prefix] })
		err := parallel.Each(ctx, len(prefixes), shardsAtOnce, func(ctx context.Context, i int) error {
			people, err := t.readPeople(ctx, store, prefixes[i])
			if err != nil {
				return err
			}

			mu.Lock()
			defer mu.Unlock()
			for _, need := range shards[prefixes[i]] {
				if _, row, id := splitNeed(need); people.settles(row, id) {
					delete(lacking, need)
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	if len(lacking) == 0 {
		return lacking, nil
	}

	accepted, err := readShard(ctx, store, acceptedDir)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(lacking, func(need string, _ bool) bool { return accepted.Names[need] })
	return lacking, nil
}

// limited returns at most notedMax needs, and always the same ones.
func (n needs) limited() needs {
	kept := needs{}
	for _, need := range slices.Sorted(maps.Keys(n))[:min(len(n), notedMax)] {
		kept[need] = true
	}
	return kept
}

// removeUnpublished removes the needs of realms that no service has, because a user can type the header of a sealed
// value into any field. It returns one such realm, or "". The catalog may be nil.
func (n needs) removeUnpublished(catalog *contract.Catalog) (example string) {
	names, complete := realmsOf(catalog)
	for need := range n {
		if realm, _, _ := splitNeed(need); complete && names[realm] == "" {
			example = max(example, realm)
			delete(n, need)
		}
	}
	return example
}

// realmsOf returns the names of the realms by their IDs, and whether all services have published theirs.
func realmsOf(catalog *contract.Catalog) (names map[string]string, complete bool) {
	names = map[string]string{}
	complete = true
	for _, s := range cmp.Or(catalog, &contract.Catalog{}).Services {
		for _, b := range slices.Concat(s.Former, s.Builds) {
			if b.Keys != nil && b.Keys.RealmID != "" {
				names[b.Keys.RealmID] = b.Keys.Realm
			}
		}

		isSilent := func(b *contract.Build) bool { return b.HasPersonalData() && (b.Keys == nil || b.Keys.RealmID == "") }
		if slices.ContainsFunc(s.Builds, isSilent) {
			complete = false
		}
	}
	return names, complete && len(names) > 0
}

// gaps counts the people of each realm. The catalog has the names of the realms, and may be nil.
func (n needs) gaps(catalog *contract.Catalog) (all backup.KeyGaps) {
	people := map[string]map[string]bool{}
	for need := range n {
		realm, row, _ := splitNeed(need)
		if people[realm] == nil {
			people[realm] = map[string]bool{}
		}
		people[realm][row] = true
	}

	names, _ := realmsOf(catalog)
	for _, id := range slices.Sorted(maps.Keys(people)) {
		all = append(all, backup.KeyGap{Realm: names[id], RealmID: id, People: len(people[id])})
	}
	return all
}
