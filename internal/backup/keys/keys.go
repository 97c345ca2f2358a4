// Package keys keeps the wrapped keys of personal data in a backup, and loads them into a table again.
// It never sees a master secret. docs/reference/storage.md has the format.
//
// An erasure must remove a key, so the keys are not in the backup's chain, but in small shards that are rewritten.
// A store can't replace an object conditionally. So a shard is the union of the objects in its folder: a writer
// creates an object with all that it has read, and then deletes only the objects that it has read. Neither a crash
// nor a second writer can lose a key or an erasure that way.
package keys

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/waltz"
)

// savedMax bounds the memory of a [Saver]. It reads the shards of further keys each time, which is slow.
const savedMax = 3 << 20

// prefixLen leaves three digits of a person in a shard's name: 4,096 shards, of 35 kB for a million people.
const prefixLen = len(keytable.PersonRows) + 3

var sealedHeader = regexp.MustCompile(`sealed1\.[0-9a-f]{8}\.([0-9a-f]{32})\.([0-9a-f]{8})\.`) // person, key ID

// Saver copies a table, which it only reads, to a backup. Use a new one for each call of [backup.Run].
type Saver struct {
	Table keytable.Table

	scanAt time.Time // zero at the start and after a failure, when nothing counts as saved

	mu    sync.Mutex        // while shards are copied
	saved map[uint64]uint64 // from the hash of a row's name and key ID to the hash of its content
}

// Save is [backup.Options.SaveKeys].
func (s *Saver) Save(ctx context.Context, log *waltz.Client, store backup.Store, records record.Frame, scan bool) (err error) {
	if s.scanAt.IsZero() {
		s.saved = map[uint64]uint64{}
	}

	// A kind with its own codec may hide whose values it has. While the log's metadata is down, any kind may.
	short, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	catalog, unknown := contract.Load(short, log)
	for r := range records.Trusted() {
		isOpaque := func(b *contract.Build) bool { return b.Kind(r.Header) != nil && b.Kind(r.Header).Opaque }
		scan = scan || unknown != nil || slices.ContainsFunc(catalog.Others(""), isOpaque)
	}

	// Only a scan finds erasures and new wrappings. Regular scans take a hundredth of the time.
	if began := time.Now(); scan || began.After(s.scanAt) {
		changed := map[string]bool{}
		err = s.Table.Each(ctx, keytable.PersonRows, func(row, content string) error {
			if s.saved[xxh3.HashString(row+keytable.KeyID(content))] != xxh3.HashString(content) {
				changed[row[:min(len(row), prefixLen)]] = true
			}
			return nil
		})
		s.scanAt = began.Add(min(time.Minute+100*time.Since(began), 10*time.Minute))
		err = cmp.Or(err, s.copyShards(ctx, log, store, changed))
	}

	// After a failover, a service writes a key again just after the commit, so the records wait for three seconds.
	// A key that is lost for good must not stop the backup.
	for pause := time.Duration(0); err == nil && pause <= 2*time.Second && len(s.lacking(records)) > 0; pause += time.Second {
		err = cmp.Or(retry.Sleep(ctx, pause), s.copyShards(ctx, log, store, s.lacking(records)))
	}
	if err != nil {
		s.scanAt = time.Time{}
	}
	return err
}

// lacking returns the shards of the sealed values for which neither the key nor a tombstone is saved.
func (s *Saver) lacking(records record.Frame) map[string]bool {
	shards := map[string]bool{}
	for _, match := range sealedHeader.FindAllSubmatch(records, -1) {
		row := keytable.PersonRows + string(match[1])
		if s.saved[xxh3.HashString(row+string(match[2]))] == 0 && s.saved[xxh3.HashString(row)] == 0 {
			shards[row[:prefixLen]] = true
		}
	}
	return shards
}

// copyShards brings some people's shards up to date, and then the root key's shard, which lists them.
func (s *Saver) copyShards(ctx context.Context, log *waltz.Client, store backup.Store, shards map[string]bool) error {
	root, rootKey, err := readRoots(ctx, store, s.Table)
	switch err = cmp.Or(err, s.Table.CheckOwner(ctx, log)); {
	case err != nil:
		return fmt.Errorf("copy the keys of --keys-db: %w", err)
	case rootKey == "":
		return fmt.Errorf("the table of --keys-db lacks the row %q: start the service once, or load its lost keys", keytable.RootRow)
	case len(root.Rows) == 0 && len(s.saved) > 0: // the list of shards is lost, too
		return fmt.Errorf("%s has lost %s, so all keys are copied again", store, root.dir)
	}

	prefixes := slices.Collect(maps.Keys(shards))
	err = parallel.Each(ctx, len(prefixes), 8, func(ctx context.Context, i int) error {
		people, err := readShard(ctx, store, prefixes[i])
		if err != nil {
			return err
		}

		err = s.Table.Each(ctx, prefixes[i], func(row, content string) error {
			people.take(row, content)

			s.mu.Lock()
			defer s.mu.Unlock()
			if len(s.saved) < savedMax {
				s.saved[xxh3.HashString(row+keytable.KeyID(content))] = xxh3.HashString(content)
			}
			return nil
		})
		return cmp.Or(err, people.write(ctx, store)) // a part of the rows does no harm
	})
	if err != nil {
		return err
	}

	root.take(keytable.RootRow, rootKey)
	maps.Copy(root.Shards, shards)
	return root.write(ctx, store)
}

// Load inserts the keys and tombstones that a table lacks, and creates the table if necessary. It can be repeated.
// If people's shards are damaged, it loads all others, and then returns the first [*backup.DamageError].
func Load(ctx context.Context, store backup.Store, table keytable.Table) error {
	createErr := table.Create(ctx)
	root, rootKey, err := readRoots(ctx, store, table)
	if err = cmp.Or(createErr, err); err != nil || len(root.Rows) == 0 {
		return cmp.Or(err, fmt.Errorf("%s has no keys of personal data, or has lost %s", store, root.dir))
	}

	for prefix := range root.Shards {
		people, err := readShard(ctx, store, prefix)
		if err = cmp.Or(err, people.load(ctx, table)); err != nil {
			return err
		}
		root.damage = cmp.Or(root.damage, people.damage)
	}

	// The root key is last, because a service starts once that is there.
	if rootKey == "" {
		err = table.Write(ctx, keytable.Swap{Name: keytable.RootRow, Content: root.Rows[keytable.RootRow][0]}, keytable.RecordsOwners)
	}
	return cmp.Or(err, root.damage)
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

// shard has the rows whose names have one prefix. The exported fields are stored.
type shard struct {
	Format int `json:"format"`
	// Rows has the wrapped keys of each row with the newest first, or only its tombstone.
	Rows map[string][]string `json:"rows"`
	// Replaced has the hashes of earlier wrappings, which a table that goes back in time must not bring back.
	Replaced map[uint64]bool `json:"replaced,omitempty"`
	// Shards has the prefixes of all other shards, so that a lost one is noticed. Only the root key's shard has it.
	Shards map[string]bool `json:"shards,omitempty"`

	dir     string
	objects []string // that were merged
	damage  error    // it does not stop a writer, which leaves the object alone and copies the rows again
}

// checksum ends the name of an object. It covers the folder, so that a misplaced object is noticed.
func (s *shard) checksum(data []byte) string {
	return fmt.Sprintf(".%016x", xxh3.HashString(s.dir+string(data)))
}

// readShard merges the sound objects of a shard, from the newest. The shard is never nil.
func readShard(ctx context.Context, store backup.Store, prefix string) (*shard, error) {
	s := &shard{Format: 1, Rows: map[string][]string{}, Replaced: map[uint64]bool{}, Shards: map[string]bool{}, dir: backup.KeysDir + prefix + "/"}
	names, err := store.List(ctx, s.dir, "", 1000)
	if len(names) == 0 {
		s.damage = &backup.DamageError{Store: store.String(), Object: s.dir, Reason: "is missing: put back a copy, or run waltz backup run --keys-db"}
	}

	for _, name := range slices.Backward(names) {
		stored := shard{Shards: s.Shards} // decoding adds to the map
		switch data, err := store.Get(ctx, name); {
		case err != nil:
			if now, _ := store.List(ctx, s.dir, "", 1000); !slices.Contains(now, name) { // a writer has replaced it
				return readShard(ctx, store, prefix)
			}
			return s, fmt.Errorf("read %s in %s: %w", name, store, err)
		case path.Ext(name) != s.checksum(data):
			s.damage = &backup.DamageError{Store: store.String(), Object: name, Reason: "has a wrong checksum: put back a copy, or move it away and run waltz backup run --keys-db"}
			continue
		case json.Unmarshal(data, &stored) != nil || stored.Format != s.Format:
			return s, fmt.Errorf("read %s in %s: %w", name, store, backup.ErrNewerFormat)
		}

		for row, contents := range stored.Rows {
			for _, content := range contents {
				s.insert(row, len(s.Rows[row]), content)
			}
		}
		maps.Copy(s.Replaced, stored.Replaced)
		s.objects = append(s.objects, name)
	}
	return s, err
}

// insert puts a content into a row's list, unless it is there or outdated. A tombstone ends the row for good.
func (s *shard) insert(row string, at int, content string) {
	outdated := slices.Contains(s.Rows[row], keytable.Erased) || s.Replaced[xxh3.HashString(content)]
	if content == keytable.Erased {
		s.Rows[row] = []string{content}
	} else if !outdated && !slices.Contains(s.Rows[row], content) {
		s.Rows[row] = slices.Insert(s.Rows[row], at, content)
	}
}

// take adds a row of the table, which replaces other wrappings of the same key. The row must have been read after
// the shard, or it could be older than what another writer has stored.
func (s *shard) take(row, content string) {
	isRewrapped := func(old string) bool { return old != content && keytable.KeyID(old) == keytable.KeyID(content) }
	s.insert(row, 0, content)

	if i := slices.IndexFunc(s.Rows[row], isRewrapped); i >= 0 && slices.Contains(s.Rows[row], content) {
		s.Replaced[xxh3.HashString(s.Rows[row][i])] = true
		s.Rows[row] = slices.DeleteFunc(s.Rows[row], isRewrapped)
	}
}

// write replaces the objects that were read with one, if that changes anything.
func (s *shard) write(ctx context.Context, store backup.Store) error {
	data, _ := json.Marshal(s) // its types can't fail
	if len(s.objects) == 1 && path.Ext(s.objects[0]) == s.checksum(data) {
		return nil
	}

	err := store.Create(ctx, fmt.Sprint(s.dir, time.Now().UnixNano(), s.checksum(data)), data)
	for i := 0; i < len(s.objects) && err == nil; i++ {
		err = store.Delete(ctx, s.objects[i])
	}
	return err
}

// load inserts the rows that a table lacks. It looks first, because writing a tombstone would replace a key.
func (s *shard) load(ctx context.Context, table keytable.Table) error {
	names := slices.Sorted(maps.Keys(s.Rows))
	has, err := table.Get(ctx, names...)

	var swaps []keytable.Swap
	for _, row := range names {
		if err == nil && has[row] == "" {
			swaps = append(swaps, keytable.Swap{Name: row, Content: s.Rows[row][0]})
		}
	}
	return cmp.Or(err, table.Write(ctx, swaps...))
}
