package keys

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
)

// shard has the rows whose names have one prefix. The exported fields are stored.
type shard struct {
	Format int `json:"format"`
	// Rows has the wrapped keys of each row with the newest first, or only its tombstone.
	Rows map[string][]string `json:"rows"`
	// Replaced has the hashes of earlier wrappings, which a table that goes back in time must not bring back.
	Replaced map[uint64]bool `json:"replaced,omitempty"`
	// Shards has the prefixes of all other shards, so that a lost one is noticed. Only the root key's shard has it.
	Shards map[string]bool `json:"shards,omitempty"`
	// Names is the content of a shard that is only a list, and has no rows.
	Names map[string]bool `json:"names,omitempty"`

	dir     string
	objects []string // that were merged
	damage  error    // it does not stop a writer, which leaves the object alone and copies the rows again
}

// checksum ends the name of an object. It covers the folder, so that a misplaced object is noticed.
func (s *shard) checksum(data []byte) string {
	return fmt.Sprintf(".%016x", xxh3.HashString(s.dir+string(data)))
}

// readShard merges the sound objects in a folder, from the newest. The shard is never nil.
func readShard(ctx context.Context, store backup.Store, dir string) (*shard, error) {
	s := &shard{Format: 1, Rows: map[string][]string{}, Replaced: map[uint64]bool{}, Shards: map[string]bool{}, Names: map[string]bool{}, dir: dir}
	names, err := listShard(ctx, store, dir)
	if err != nil {
		return s, err
	}
	if isList := dir == tablesDir || dir == lackingDir || dir == acceptedDir; len(names) == 0 && !isList {
		s.damage = &backup.DamageError{Store: store.String(), Object: s.dir, Reason: "is missing: put back a copy, or run waltz backup run"}
	}

	for _, name := range slices.Backward(names) {
		stored := shard{Shards: s.Shards, Names: s.Names} // decoding adds to the maps
		switch data, err := store.Get(ctx, name); {
		case err != nil:
			if now, listErr := listShard(ctx, store, dir); listErr == nil && !slices.Contains(now, name) { // a writer has replaced it
				return readShard(ctx, store, dir)
			}
			return s, fmt.Errorf("read %s in %s: %w", name, store, err)
		case path.Ext(name) != s.checksum(data):
			s.damage = &backup.DamageError{Store: store.String(), Object: name, Reason: "has a wrong checksum: put back a copy, or move it away and run waltz backup run"}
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
	return s, nil
}

// listShard returns all objects of a shard. A replica of the backup that gets no deletions has thousands.
func listShard(ctx context.Context, store backup.Store, dir string) (all []string, _ error) {
	for names, err := range objectstore.Pages(ctx, store, dir, "", objectstore.PageNames) {
		if err != nil {
			return nil, fmt.Errorf("list %s in %s: %w", dir, store, err)
		}
		all = append(all, names...)
	}
	return all, nil
}

// settles reports whether a restore would bring a person's key with some ID, or their tombstone.
func (s *shard) settles(row, id string) bool {
	isSettling := func(content string) bool { return content == keytable.Erased || keytable.KeyID(content) == id }
	hasSecondKey := len(s.Rows[row]) > 0 && len(s.Rows[row+"."+id]) > 0 // the person's first key wraps it
	return slices.ContainsFunc(s.Rows[row], isSettling) || hasSecondKey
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

// writeNames is like write, but creates no empty list.
func (s *shard) writeNames(ctx context.Context, store backup.Store) error {
	if len(s.Names) == 0 && len(s.objects) == 0 {
		return nil
	}
	return s.write(ctx, store)
}

// load inserts the rows that a table lacks. It looks first, because writing a tombstone would replace a key.
func (s *shard) load(ctx context.Context, table keytable.Table) (inserted int, _ error) {
	names := slices.Sorted(maps.Keys(s.Rows))
	has, err := table.Get(ctx, names...)
	if err != nil {
		return 0, err
	}

	var swaps []keytable.Swap
	for _, row := range names {
		if has[row] == "" {
			has[row] = s.Rows[row][0]
			swaps = append(swaps, keytable.Swap{Name: row, Content: has[row]})
		}

		// A person who has saved data after the loss of their key has a new one.
		for _, content := range s.Rows[row] {
			isErased := has[row] == keytable.Erased || content == keytable.Erased
			if id := keytable.KeyID(content); !isErased && id != keytable.KeyID(has[row]) {
				swaps = append(swaps, keytable.Swap{Name: keytable.LoadedRows + row + "." + id, Content: content})
			}
		}
	}
	return len(swaps), table.Write(ctx, swaps...)
}
