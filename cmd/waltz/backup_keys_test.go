package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/backup/keys"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/schemes"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

type keyRows = map[string]string

// The first two people share a shard. A backup never unwraps a key, so these need not be real.
const (
	annRow = "person.aaa00000000000000000000000000001"
	bobRow = "person.aaa00000000000000000000000000002"
	eveRow = "person.eee00000000000000000000000000003"

	wrappedRoot = "key1.00000000.root"
	wrappedAnn  = "key1.00000001.ann"
	wrappedBob  = "key1.00000002.bob"
	wrappedEve  = "key1.00000003.eve"
)

// keyBackup is a log, its table of keys, and the folder of their backup.
type keyBackup struct {
	*testing.T
	log, dir string
	table    keytable.Table
}

func newKeyBackup(t *testing.T, system string) *keyBackup {
	k := &keyBackup{T: t, log: t.TempDir(), dir: t.TempDir()}
	require.NoError(t, dialFolder(t, k.log).Close())
	k.table = k.open(system)
	require.NoError(t, k.table.Create(t.Context()))
	k.set(keyRows{"vault": wrappedRoot, annRow: wrappedAnn, "mark.x.0": "1 1"})
	return k
}

func (k *keyBackup) open(system string) keytable.Table {
	table, err := schemes.OpenKeys(databaseOn(k.T, system))
	require.NoError(k, err)
	k.Cleanup(func() { table.DB.Close() })
	return table
}

// set changes rows of the table. "" deletes one.
func (k *keyBackup) set(rows keyRows) {
	for name, content := range rows {
		require.NoError(k, k.table.Write(k.Context(), keytable.Swap{Name: name, Old: k.rowsOf(k.table)[name], Content: content}))
	}
}

func (k *keyBackup) rowsOf(table keytable.Table) keyRows {
	rows := keyRows{}
	require.NoError(k, table.Each(k.Context(), "", func(name, content string) error {
		rows[name] = content
		return nil
	}))
	return rows
}

func (k *keyBackup) run(args ...string) error { return commandWork(args...)(k.Context()) }

func (k *keyBackup) backUp() error {
	return k.run("backup", "run", "--log", "file://"+k.log, "--to", k.dir, "--keys-db", k.table.Address)
}

func (k *keyBackup) saver() *keys.Saver {
	return &keys.Saver{Tables: []keytable.Table{k.table}, Logger: slog.New(slog.DiscardHandler)}
}

func (k *keyBackup) load(table keytable.Table) error {
	return k.run("restore", "--from", k.dir, "--keys-db", table.Address)
}

// loaded returns what a restore puts into an empty database.
func (k *keyBackup) loaded() keyRows {
	table := k.open("sqlite")
	require.NoError(k, k.load(table))
	return k.rowsOf(table)
}

func (k *keyBackup) files(shard string) []string {
	files, err := filepath.Glob(filepath.Join(k.dir, "keys", shard, "*"))
	require.NoError(k, err)
	return files
}

func (k *keyBackup) stored() string {
	var all []byte
	for _, file := range k.files("*") {
		data, err := os.ReadFile(file)
		require.NoError(k, err)
		all = append(all, data...)
	}
	return string(all)
}

func TestOnlyAnErasureRemovesAKeyFromABackup(t *testing.T) {
	t.Parallel()
	k := newKeyBackup(t, "sqlite")
	first := keyRows{"vault": wrappedRoot, annRow: wrappedAnn, bobRow: wrappedBob, eveRow: wrappedEve}
	k.set(first)
	require.NoError(t, k.backUp())
	want := keyRows{"vault": wrappedRoot + "2", annRow: wrappedAnn, bobRow: "erased", eveRow: wrappedEve + "2", keytable.RecordsOwners.Name: "-"}

	k.set(keyRows{"vault": wrappedRoot + "2", annRow: "", bobRow: "erased", eveRow: wrappedEve + "2"})
	require.NoError(t, k.backUp())
	require.Equal(t, want, k.loaded())
	require.NotContains(t, k.stored(), wrappedBob)
	require.NotContains(t, k.stored(), wrappedEve+`"`)

	files := k.files("*")
	k.set(first)
	require.NoError(t, k.backUp())
	require.Equal(t, files, k.files("*"), "a table that has gone back in time changes nothing")

	k.set(keyRows{annRow: "key1.00000009.second"})
	require.NoError(t, k.backUp())
	require.Subset(t, k.loaded(), keyRows{annRow: "key1.00000009.second", "loaded." + annRow + ".00000001": wrappedAnn})
}

func TestRestoreOfKeysOnlyInserts(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	t.Parallel()
	for _, system := range dbtest.Systems() {
		t.Run(system, func(t *testing.T) {
			k := newKeyBackup(t, system)
			k.set(keyRows{bobRow: "erased", eveRow: wrappedEve})
			require.NoError(t, k.backUp())
			k.set(keyRows{annRow: "erased", bobRow: wrappedBob, eveRow: "", "mark.x.0": ""})

			require.NoError(t, k.load(k.table))
			require.Equal(t, keyRows{"vault": wrappedRoot, annRow: "erased", bobRow: wrappedBob, eveRow: wrappedEve}, k.rowsOf(k.table))

			empty := k.open(system)
			restored(t, "--from", k.dir, "--dir", t.TempDir(), "--keys-db", empty.Address)
			require.Equal(t, keyRows{"vault": wrappedRoot, annRow: wrappedAnn, bobRow: "erased", eveRow: wrappedEve, keytable.RecordsOwners.Name: "-"}, k.rowsOf(empty))
		})
	}
}

func TestBackupRefusesAForeignTableOfKeys(t *testing.T) {
	t.Parallel()
	k := newKeyBackup(t, "sqlite")
	require.NoError(t, k.backUp())
	before := k.stored()

	k.set(keyRows{"vault": "key1.ffffffff.other", annRow: "erased"})
	require.ErrorContains(t, k.backUp(), "another root key")
	require.ErrorContains(t, k.load(k.table), "another root key")

	k.set(keyRows{"vault": ""})
	require.ErrorContains(t, k.backUp(), "lacks the row")

	k.set(keyRows{"vault": wrappedRoot})
	require.NoError(t, k.table.Claim(t.Context(), keytable.Claim{Log: dialFolder(t, t.TempDir()), Realms: []string{"users"}, Force: true}))
	require.ErrorIs(t, k.backUp(), keytable.ErrOtherLog)
	require.Equal(t, before, k.stored())
}

func TestTheVariableNamesTheKeysOfABackupAndOfARestore(t *testing.T) {
	k := newKeyBackup(t, "sqlite")
	t.Setenv("WALTZ_KEYS_DB", k.table.Address)
	backUp := []string{"backup", "run", "--log", "file://" + k.log, "--to", k.dir}

	k.says(0, backUp...)
	require.ErrorContains(t, k.load(k.table), "has no keys", "no service of this log has that table")

	k.publishRealms()
	k.appendEvents(sealedWith(usersRealm, annRow, wrappedAnn))
	k.says(0, backUp...)

	// Ann is erased, and signs up again.
	k.set(keyRows{annRow: "key1.00000009.second"})
	surviving := k.rowsOf(k.table)
	k.says(0, "restore", "--from", k.dir, "--dir", t.TempDir())
	require.Equal(t, surviving, k.rowsOf(k.table), "the destroyed key must not return")

	empty := k.open("sqlite")
	require.NoError(t, empty.Create(t.Context()))
	t.Setenv("WALTZ_KEYS_DB", empty.Address)
	k.says(0, "restore", "--from", k.dir, "--dir", t.TempDir(), "--keys-db", "none")
	require.Empty(t, k.rowsOf(empty))
	k.says(0, "restore", "--from", k.dir, "--dir", t.TempDir())
	require.Equal(t, wrappedAnn, k.rowsOf(empty)[annRow])
}

func TestARestoreLeavesOutKeysThatTheBackupNoLongerFollows(t *testing.T) {
	k := newKeyBackup(t, "sqlite")
	k.publishRealms()
	require.NoError(t, k.backUp())
	k.set(keyRows{annRow: "erased"})
	k.says(0, "backup", "run", "--log", "file://"+k.log, "--to", k.dir, "--keys-db", "none")

	empty := k.open("sqlite")
	require.NoError(t, empty.Create(t.Context()))
	t.Setenv("WALTZ_KEYS_DB", empty.Address)
	k.says(0, "restore", "--from", k.dir, "--dir", t.TempDir())
	require.Empty(t, k.rowsOf(empty))
}

func TestABackupThatFindsNoKeysCopiesTheLogAndFails(t *testing.T) {
	k := newKeyBackup(t, "sqlite")
	k.publishRealms()
	k.appendEvents(sealedWith(usersRealm, annRow, wrappedAnn))
	backUp := []string{"backup", "run", "--log", "file://" + k.log, "--to", k.dir, "-o", "json"}
	damaged := filepath.Join(t.TempDir(), "keys.db")
	require.NoError(t, os.WriteFile(damaged, []byte(strings.Repeat("no database", 100)), 0o600))

	for _, variable := range []string{"", "sqlite://" + damaged} {
		t.Setenv("WALTZ_KEYS_DB", variable)
		require.Regexp(t, `"transactions":1.*would lose personal data.*WALTZ_KEYS_DB.*--keys-db none`, k.says(1, backUp...))
		require.Contains(t, k.verifies(1), `lacks the keys of 1 person in the realm "users"`)
		require.Regexp(t, `backup bad .*does not copy the keys`, k.status())
	}

	k.says(0, append(backUp, "--keys-db", "none")...)
	k.verifies(0)
	require.NotContains(t, k.status(), "keys")

	t.Setenv("WALTZ_KEYS_DB", k.table.Address)
	k.says(0, backUp...)
	k.verifies(0, "--skip", "personal-keys") // the service staff has a table elsewhere
	require.NotContains(t, k.status(), "keys")
}

func TestTheKeysOfAProgramsFolderAreRestoredWithIt(t *testing.T) {
	t.Parallel()
	k := newKeyBackup(t, "sqlite")
	k.publishRealms()
	require.NoError(t, k.backUp())
	first, second := t.TempDir(), t.TempDir()

	require.Contains(t, k.says(2, "restore", "--from", k.dir, "--dir", first+"/log"), "--keys-db ADDRESS")
	require.NoDirExists(t, first+"/keys")
	k.says(0, "restore", "--from", k.dir, "--dir", first+"/log", "--keys-db", "sqlite://"+first+"/keys/keys.db")
	k.says(0, "backup", "run", "--log", "file://"+first+"/log", "--to", second)

	k.dir = second
	require.Equal(t, wrappedAnn, k.loaded()[annRow])
}

func TestAnArchiveHasTheKeysUnlessTheAddressSaysNo(t *testing.T) {
	t.Parallel()
	for _, parameter := range []string{"", "&keys-db=none"} {
		k := newKeyBackup(t, "postgresql")
		k.publishRealms()
		require.NoError(t, k.backUp())
		restored(t, "--from", k.dir, "--into", k.table.Address, "--keys-db", "none")
		k.dir = t.TempDir()

		address := k.table.Address + "&retention=1GiB&archive=" + k.dir + parameter
		log, err := waltz.Dial(t.Context(), address, waltz.Options{Schemes: []waltz.Scheme{pglog.Scheme}})
		require.NoError(t, err)
		_, err = log.Append(t.Context(), 0, sealedWith(usersRealm, annRow, wrappedAnn))
		require.NoError(t, err)
		commandSoonSays(t, 0, `"transactions":1`, "backup", "verify", "--from", k.dir, "--skip", "personal-keys", "-o", "json")
		require.NoError(t, log.Close())

		require.Equal(t, parameter == "", strings.Contains(k.stored(), wrappedAnn))
	}
}

func TestDamagedKeysAreNoticedAndCopiedAgain(t *testing.T) {
	t.Parallel()
	k := newKeyBackup(t, "sqlite")
	k.set(keyRows{eveRow: wrappedEve})
	require.NoError(t, k.backUp())
	verify := func() error { return k.run("backup", "verify", "--from", k.dir) }

	require.NoError(t, os.WriteFile(k.files("person.aaa")[0], []byte(`{"format":1}`), 0o600))
	require.ErrorContains(t, verify(), "wrong checksum")
	empty := k.open("sqlite")
	require.ErrorContains(t, k.load(empty), "wrong checksum")
	require.Subset(t, k.rowsOf(empty), keyRows{"vault": wrappedRoot, eveRow: wrappedEve})

	for _, lost := range []string{"keys/person.aaa", "keys/vault", "keys"} {
		require.NoError(t, os.RemoveAll(filepath.Join(k.dir, lost)))
		require.ErrorContains(t, verify(), "is missing")
		require.NoError(t, k.backUp())
		require.NoError(t, verify())
	}
}

// hookedStore calls a function before the next creation of an object of keys.
type hookedStore struct {
	backup.Store
	next func() error
}

func (s *hookedStore) Create(ctx context.Context, name string, data []byte) error {
	if hook := s.next; hook != nil && strings.HasPrefix(name, backup.KeysDir) {
		s.next = nil
		if err := hook(); err != nil {
			return err
		}
	}
	return s.Store.Create(ctx, name, data)
}

func TestNoEventIsBackedUpBeforeItsKey(t *testing.T) {
	t.Parallel()
	k := newKeyBackup(t, "sqlite")
	log := dialFolder(t, k.log)
	_, err := log.Append(t.Context(), 0, waltz.Transaction{})
	require.NoError(t, err)
	store := &hookedStore{backup.Folder(k.dir), func() error { return errors.New("disk full") }}
	saver := k.saver()
	save := func(header waltz.Header, data string) {
		records := record.Append(nil, &record.Record{Header: header, Data: []byte(data)}, nil)
		require.NoError(t, saver.Save(t.Context(), log, store, records, false))
	}

	var o backup.Options
	defer keys.Attach(&o, keys.Source{Places: schemes.KeysPlaces([]string{k.table.Address}), Named: true}).Close()
	_, err = backup.Run(t.Context(), log, store, o)
	require.ErrorContains(t, err, "disk full")
	report, err := backup.Verify(t.Context(), store, nil)
	require.NoError(t, err)
	require.Equal(t, waltz.None, report.Intact.Ends[0].Last)
	store.next = func() error { return errors.New("disk full") }
	require.Error(t, saver.Save(t.Context(), log, store, nil, false))
	save(1, "")
	require.Contains(t, k.loaded(), annRow, "a failed write is repeated")

	// The key reaches the table only after the first look, as after a failover.
	store.next = func() error { return k.table.Write(t.Context(), keytable.Swap{Name: eveRow, Content: wrappedEve}) }
	save(1, fmt.Sprintf(`{"name":"sealed1.00000000.%s.00000003.box"}`, strings.TrimPrefix(eveRow, keytable.PersonRows)))
	require.Contains(t, k.loaded(), eveRow)

	_, err = contract.Update(t.Context(), log, func(c *contract.Catalog) error {
		build := &contract.Build{Served: true, Kinds: []*contract.Kind{{Header: 2, Opaque: true}}}
		c.Services = []*contract.Service{{Name: "users", Builds: []*contract.Build{build}}}
		return nil
	})
	require.NoError(t, err)
	k.set(keyRows{bobRow: wrappedBob})
	save(2, "compressed")
	require.Contains(t, k.loaded(), bobRow)
}

func TestASlowSecondBackupNeitherLosesNorRevivesKeys(t *testing.T) {
	t.Parallel()
	k := newKeyBackup(t, "sqlite")
	log := dialFolder(t, k.log)
	save := func(store backup.Store) error {
		return k.saver().Save(t.Context(), log, store, nil, true)
	}
	store := backup.Folder(k.dir)

	require.NoError(t, save(&hookedStore{store, func() error {
		k.set(keyRows{annRow: "erased", bobRow: wrappedBob, eveRow: wrappedEve})
		return save(store)
	}}))

	require.Subset(t, k.loaded(), keyRows{annRow: "erased", bobRow: wrappedBob, eveRow: wrappedEve})
	require.NoError(t, save(store))
	require.NotContains(t, k.stored(), wrappedAnn)
}

func TestKeysThatShareTheDatabaseOfTheLogAreRestoredWithIt(t *testing.T) {
	t.Parallel()
	k := newKeyBackup(t, "postgresql")
	old, empty := k.table.Address, k.open("postgresql")
	k.publishRealms()
	first := t.TempDir()
	k.says(0, "backup", "run", "--log", "file://"+k.log, "--to", first, "--keys-db", "none")
	restored(t, "--from", first, "--into", old)

	k.says(0, "backup", "run", "--log", old, "--to", k.dir)
	require.Contains(t, k.says(2, "restore", "--from", k.dir, "--into", empty.Address), "--keys-db none")
	exists, err := empty.Exists(t.Context())
	require.NoError(t, err)
	require.False(t, exists, "the table may have survived, and a copy would get no erasures")
	restored(t, "--from", k.dir, "--into", empty.Address, "--keys-db", empty.Address)

	require.Subset(t, k.rowsOf(empty), keyRows{"vault": wrappedRoot, annRow: wrappedAnn})
}
