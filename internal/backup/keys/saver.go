// Package keys keeps the wrapped keys of personal data in a backup, and loads them into a table again.
// It never sees a master secret. Each of these folders is a shard:
//
//	keys/vault/        the root key
//	keys/person.XXX/   the rows with that prefix
//	keys/table.ID/...  the same folders for a further table of keys, with the ID of its root key
//	keys/tables/       a list of those IDs
//	keys/lacking/      a list of up to 1,000 keys that the backup lacks, each as REALM.PERSON.ID
//	keys/accepted/     a list of the keys whose loss was accepted, and of such tables as vault.ID
//
// An object is the JSON of a shard, in format 1. Its name is NANOSECONDS.CHECKSUM, with the XXH3-64 of its folder
// and its JSON. Readers merge a folder's objects, and a tombstone, which is the text "erased", wins.
//
// An erasure must remove a key, so the keys are not in the backup's chain, but in small shards that are rewritten.
// A store can't replace an object conditionally. So a shard is the union of the objects in its folder: a writer
// creates an object with all that it has read, and then deletes only the objects that it has read. Neither a crash
// nor a second writer can lose a key or an erasure that way.
//
// The backup does not wait for a key that no table has. It notes the key as lacking, and its heartbeat says so.
package keys

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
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

// listenEvery is how often a [Saver] reads the lacking keys that a verification has noted.
const listenEvery = 30 * time.Second

// Saver copies some tables, which it only reads, to one backup.
type Saver struct {
	Tables []keytable.Table
	Logger *slog.Logger // learns of lacking keys; required

	scanAt   time.Time // zero at the start and after a failure, when nothing counts as saved
	rootKeys []string  // of each table at the last call, wrapped
	dirs     []string  // of each table in the backup
	noted    needs     // that the backup lacks
	notedAt  time.Time // when those were read
	gaps     backup.KeyGaps

	mu    sync.Mutex        // while shards are copied
	saved map[uint64]uint64 // from the hash of a row's name and key ID to the hash of its content
}

// Gaps says whose keys the backup lacks. A gap may have more people than it says.
func (s *Saver) Gaps() backup.KeyGaps { return s.gaps }

// Save stores the keys that some records need, or with all set, every key.
func (s *Saver) Save(ctx context.Context, log *waltz.Client, store backup.Store, records record.Frame, all bool) error {
	if s.scanAt.IsZero() {
		s.saved = map[uint64]uint64{}
		s.rootKeys = nil
	}

	err := s.save(ctx, log, store, records, all)
	if err != nil {
		s.scanAt = time.Time{}
	}
	return err
}

func (s *Saver) save(ctx context.Context, log *waltz.Client, store backup.Store, records record.Frame, all bool) error {
	// The root key is the last to get a new master secret. It must not reach the backup long before the others.
	newRoots, err := s.place(ctx, log, store)
	if err != nil {
		return fmt.Errorf("copy the keys of personal data: %w", err)
	}

	short, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	catalog, _ := contract.Load(short, log) // it is nil while the log's metadata is down

	// Only a scan finds erasures and new wrappings. Regular scans take a hundredth of the time.
	began := time.Now()
	isDue := all || began.After(s.scanAt)
	if isDue || newRoots || mayHideValues(catalog, records) {
		if err := s.scan(ctx, log, store); err != nil {
			return err
		}
	}
	if isDue {
		s.scanAt = began.Add(min(time.Minute+100*time.Since(began), 10*time.Minute))
	}

	unsaved, err := s.saveNeeded(ctx, log, store, records)
	if err != nil {
		return err
	}
	if len(unsaved) == 0 && !isDue && time.Since(s.notedAt) < listenEvery {
		return nil
	}
	return s.noteLacking(ctx, store, catalog, unsaved, isDue)
}

// mayHideValues reports whether any record has a kind with its own codec. Without a catalog, any kind may have one.
func mayHideValues(catalog *contract.Catalog, records record.Frame) bool {
	for r := range records.Trusted() {
		isOpaque := func(b *contract.Build) bool { return b.Kind(r.Header) != nil && b.Kind(r.Header).Opaque }
		if catalog == nil || slices.ContainsFunc(catalog.Others(""), isOpaque) {
			return true
		}
	}
	return false
}

// place finds the folder of each table, and reports whether a root key has changed since the last call.
func (s *Saver) place(ctx context.Context, log *waltz.Client, store backup.Store) (changed bool, _ error) {
	var rootKeys, rootIDs []string
	for _, table := range s.Tables {
		rows, err := table.Get(ctx)
		if err != nil {
			return false, err
		}
		if rows[keytable.RootRow] == "" {
			return false, fmt.Errorf("a table lacks the row %q: start the service once, or load its lost keys", keytable.RootRow)
		}
		rootKeys = append(rootKeys, rows[keytable.RootRow])
		rootIDs = append(rootIDs, keytable.KeyID(rows[keytable.RootRow]))
	}
	if slices.Equal(rootKeys, s.rootKeys) {
		return false, nil
	}

	// Another log's table must not even be listed.
	for _, table := range s.Tables {
		err := table.CheckOwner(ctx, log)
		if errors.Is(err, keytable.ErrOtherLog) {
			return false, fmt.Errorf("%w: check the address, or after a restore run the service's command resume first", err)
		}
		if err != nil {
			return false, err
		}
	}
	dirs, err := placeTables(ctx, store, rootIDs)
	if err != nil {
		return false, err
	}
	s.rootKeys = rootKeys
	s.dirs = dirs
	return true, nil
}

// scan copies the shards of all rows that have changed.
func (s *Saver) scan(ctx context.Context, log *waltz.Client, store backup.Store) error {
	for i, table := range s.Tables {
		changed := map[string]bool{}
		err := table.Each(ctx, keytable.PersonRows, func(row, content string) error {
			if s.saved[xxh3.HashString(row+keytable.KeyID(content))] != xxh3.HashString(content) {
				changed[prefixOf(row)] = true
			}
			return nil
		})
		if err != nil {
			return err
		}
		if err := s.copyShards(ctx, log, store, i, slices.Collect(maps.Keys(changed))); err != nil {
			return err
		}
	}
	return nil
}

// saveNeeded copies the keys that some records need, and returns those that it has not found.
func (s *Saver) saveNeeded(ctx context.Context, log *waltz.Client, store backup.Store, records record.Frame) (needs, error) {
	unsaved := needs{}
	unsaved.add(records)
	isSettled := func(need string, _ bool) bool {
		_, row, id := splitNeed(need)
		hasKey := s.saved[xxh3.HashString(row+id)] != 0
		hasTombstone := s.saved[xxh3.HashString(row)] != 0
		return hasKey || hasTombstone || s.noted[need]
	}
	maps.DeleteFunc(unsaved, isSettled)

	// After a failover, a service writes a key again just after the commit, so the records wait for three seconds.
	// A key that is lost for good must not stop the backup.
	for pause := time.Duration(0); pause <= 2*time.Second && len(unsaved) > 0; pause += time.Second {
		if err := retry.Sleep(ctx, pause); err != nil {
			return nil, err
		}

		// A value does not say which table has its key.
		for i := 0; i < len(s.Tables) && len(unsaved) > 0; i++ {
			if err := s.copyShards(ctx, log, store, i, slices.Collect(maps.Keys(unsaved.byShard()))); err != nil {
				return nil, err
			}
			maps.DeleteFunc(unsaved, isSettled)
		}
	}
	return unsaved, nil
}

// copyShards brings some shards of the table with an index up to date, and then the root key's shard, which lists them.
func (s *Saver) copyShards(ctx context.Context, log *waltz.Client, store backup.Store, index int, prefixes []string) error {
	table := s.Tables[index]
	copied, err := readStored(ctx, store, s.dirs[index])
	if err != nil {
		return err
	}

	// The database can be replaced at any time. The root key is read after its shard, as take requires.
	rows, err := table.Get(ctx)
	if err == nil {
		err = table.CheckOwner(ctx, log)
	}
	rootKey := rows[keytable.RootRow]
	switch {
	case err != nil:
		return fmt.Errorf("copy the keys of personal data: %w", err)
	case keytable.KeyID(rootKey) != keytable.KeyID(s.rootKeys[index]), copied.rootID() != "" && copied.rootID() != keytable.KeyID(rootKey):
		return fmt.Errorf("copy the keys of personal data: %w", errOtherRoot)
	case copied.rootID() == "" && !s.scanAt.IsZero(): // the list of shards is lost, too
		return fmt.Errorf("%s has lost %s, so all keys are copied again", store, copied.root.dir)
	}

	err = parallel.Each(ctx, len(prefixes), shardsAtOnce, func(ctx context.Context, i int) error {
		people, err := copied.readPeople(ctx, store, prefixes[i])
		if err != nil {
			return err
		}

		err = table.Each(ctx, prefixes[i], func(row, content string) error {
			people.take(row, content)

			s.mu.Lock()
			defer s.mu.Unlock()
			if len(s.saved) < savedMax {
				s.saved[xxh3.HashString(row+keytable.KeyID(content))] = xxh3.HashString(content)
			}
			return nil
		})
		if err != nil {
			return err
		}
		return people.write(ctx, store)
	})
	if err != nil {
		return err
	}

	copied.root.take(keytable.RootRow, rootKey)
	for _, prefix := range prefixes {
		copied.root.Shards[prefix] = true
	}
	return copied.root.write(ctx, store)
}

// noteLacking stores which of some keys the backup lacks. With again, it also looks for those that were noted before.
func (s *Saver) noteLacking(ctx context.Context, store backup.Store, catalog *contract.Catalog, unsaved needs, again bool) error {
	noted, err := readShard(ctx, store, lackingDir)
	if err != nil {
		return err
	}
	if again {
		maps.Copy(unsaved, noted.Names)
		clear(noted.Names)
	}

	// The backup may have a key that the tables have lost.
	lacking, err := unsaved.lackingIn(ctx, store)
	if err != nil {
		return err
	}
	maps.Copy(lacking, noted.Names)
	lacking.removeUnpublished(catalog)
	noted.Names = lacking.limited()
	if err := noted.writeNames(ctx, store); err != nil {
		return err
	}

	s.noted = noted.Names
	s.notedAt = time.Now()
	hadGaps := len(s.gaps) > 0
	s.gaps = s.noted.gaps(catalog)
	if len(s.gaps) > 0 && (again || !hadGaps) {
		s.Logger.Warn("the backup lacks keys of personal data, so a restore would lose people", "at_least", s.gaps.String(), "remedy", backup.KeysRemedy)
	}
	return nil
}
