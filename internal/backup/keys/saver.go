// Package keys keeps the wrapped keys of personal data in a backup, and loads them into a table again.
// It never sees a master secret. The manual has the format, under "Keys in a backup".
//
// An erasure must remove a key, so the keys are not in the backup's chain, but in small shards that are rewritten.
// A store can't replace an object conditionally. So a shard is the union of the objects in its folder: a writer
// creates an object with all that it has read, and then deletes only the objects that it has read. Neither a crash
// nor a second writer can lose a key or an erasure that way.
package keys

import (
	"cmp"
	"context"
	"fmt"
	"maps"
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
	root   string    // the wrapped root key at the last call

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

	// The root key is the last to get a new master secret. It must not reach the backup long before the others.
	rows, _ := s.Table.Get(ctx) // the scan meets the same error
	scan = scan || rows[keytable.RootRow] != s.root
	s.root = rows[keytable.RootRow]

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
