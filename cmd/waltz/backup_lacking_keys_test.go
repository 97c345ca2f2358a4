package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/waltz"
)

const (
	usersRealm = "11111111"
	staffRealm = "22222222"
	staffRoot  = "key1.ffffffff.staff"
	opaqueKind = 2
	staffKind  = 3
)

// publishRealms declares two services, each with its own table of keys.
func (k *keyBackup) publishRealms() {
	log := dialFolder(k.T, k.log)
	defer log.Close()
	service := func(name, realmID, rootKey string, kind *contract.Kind) *contract.Service {
		keys := &contract.Keys{Realm: name, RealmID: realmID, Root: keytable.KeyID(rootKey)}
		return &contract.Service{Name: name, Builds: []*contract.Build{{Service: name, Served: true, Keys: keys, Kinds: []*contract.Kind{kind}}}}
	}

	_, err := contract.Update(k.Context(), log, func(c *contract.Catalog) error {
		c.Services = []*contract.Service{
			service("users", usersRealm, wrappedRoot, &contract.Kind{Name: "zipped", Header: opaqueKind, Opaque: true}),
			service("staff", staffRealm, staffRoot, &contract.Kind{Name: "hired", Header: staffKind}),
		}
		return nil
	})
	require.NoError(k, err)
}

func (k *keyBackup) appendEvents(all ...waltz.Transaction) {
	log := dialFolder(k.T, k.log)
	defer log.Close()
	for _, tx := range all {
		_, err := log.Append(k.Context(), 0, tx)
		require.NoError(k, err)
	}
}

// sealedWith returns an event with a value that needs a key.
func sealedWith(realm, row, wrapped string) waltz.Transaction {
	person := strings.TrimPrefix(row, keytable.PersonRows)
	return waltz.Transaction{Header: 1, Data: fmt.Appendf(nil, `{"name":"sealed1.%s.%s.%s.box"}`, realm, person, keytable.KeyID(wrapped))}
}

// says runs a command, and returns its output on one line.
func (k *keyBackup) says(wantCode int, args ...string) string {
	k.Helper()
	stdout, stderr, code := runHere(args)
	require.Equal(k, wantCode, code, stdout+stderr)
	return strings.Join(strings.Fields(stdout+stderr), " ")
}

func (k *keyBackup) verifies(wantCode int, flags ...string) string {
	k.Helper()
	return k.says(wantCode, append([]string{"backup", "verify", "--from", k.dir}, flags...)...)
}

func (k *keyBackup) status() string {
	stdout, _, _ := runHere([]string{"status", "--log", "file://" + k.log, "--backup", k.dir})
	return strings.Join(strings.Fields(stdout), " ")
}

func TestABackupThatLacksKeysFailsUntilTheyArriveOrCountAsLost(t *testing.T) {
	t.Parallel()
	k := newKeyBackup(t, "sqlite")
	k.publishRealms()
	const erasedRow = "person.bbb00000000000000000000000000004"
	k.set(keyRows{erasedRow: "erased"})
	k.appendEvents(
		sealedWith(usersRealm, annRow, wrappedAnn), sealedWith(usersRealm, erasedRow, wrappedAnn), waltz.Transaction{Header: opaqueKind},
		sealedWith(usersRealm, bobRow, wrappedBob), sealedWith(usersRealm, eveRow, wrappedEve), sealedWith(usersRealm, eveRow, wrappedEve),
	)

	require.ErrorContains(t, k.backUp(), "no table has the keys of at least 2 people")
	require.Regexp(t, `not_checked .*kind "zipped".*lacks the keys of 2 people in the realm "users".*--keys-db.*--accept-lost-keys 2`, k.verifies(1))
	require.Contains(t, k.verifies(1, "-o", "json"), `"lacking_keys":[{"realm":"users","realm_id":"11111111","people":2}]`)
	require.Regexp(t, `backup bad .*at least 2 people in the realm "users"`, k.status())

	// The next run has no new events. It remembers the gap, and the verification finds it in packs.
	k.set(keyRows{bobRow: wrappedBob})
	k.says(1, "backup", "run", "--log", "file://"+k.log, "--to", k.dir, "--keys-db", k.table.Address, "--packs")
	require.Contains(t, k.status(), "at least 1 person")
	require.Contains(t, k.verifies(1, "--accept-lost-keys", "2"), "nothing was accepted")
	require.Contains(t, k.says(0, "restore", "--from", k.dir, "--dir", t.TempDir(), "--keys-db", "none"), "lacks the keys of at least 1 person")

	k.verifies(0, "--accept-lost-keys", "1", "--skip", "personal-keys")
	require.NoError(t, k.backUp())
	require.NotContains(t, k.verifies(0, "--skip", "personal-keys"), "lacking_keys")
	require.NotContains(t, k.status(), "lacks the keys")
}

func TestAVerificationTellsTheBackupOfOlderGaps(t *testing.T) {
	t.Parallel()
	k := newKeyBackup(t, "sqlite")
	k.appendEvents(sealedWith(usersRealm, bobRow, wrappedBob))
	k.says(0, "backup", "run", "--log", "file://"+k.log, "--to", k.dir)
	k.says(2, "backup", "run", "--log", "file://"+k.log, "--to", k.dir, "--keys-db", "")

	require.NoError(t, k.backUp())
	require.Contains(t, k.verifies(1), "1 person in the realm with the ID 11111111")
	require.ErrorContains(t, k.backUp(), "at least 1 person")

	require.Contains(t, k.status(), "at least 1 person")
}

func TestABackupKeepsSeveralTablesOfKeys(t *testing.T) {
	t.Parallel()
	k := newKeyBackup(t, "sqlite")
	k.publishRealms()
	require.NoError(t, k.backUp())
	require.Contains(t, k.verifies(0, "--skip", "personal-keys"), `the table of keys of the service "staff", which is not in this backup`)
	staff := k.open("sqlite")
	require.NoError(t, staff.Create(t.Context()))
	require.NoError(t, staff.Write(t.Context(), keytable.Swap{Name: "vault", Content: staffRoot}, keytable.Swap{Name: bobRow, Content: wrappedBob}))
	k.appendEvents(sealedWith(usersRealm, annRow, wrappedAnn), sealedWith(staffRealm, bobRow, wrappedBob))
	backUp := []string{"backup", "run", "--log", "file://" + k.log, "--to", k.dir, "--keys-db", staff.Address, "--keys-db"}

	require.Contains(t, k.says(1, append(backUp, staff.Address)...), "the same root key")
	k.says(0, append(backUp, k.table.Address)...)
	require.NotContains(t, k.verifies(0), "not_checked")

	first, second := k.open("sqlite"), k.open("sqlite")
	load := []string{"restore", "--from", k.dir, "--keys-db"}
	require.Contains(t, k.says(2, append(load, first.Address)...), "users or 00000000; staff or ffffffff")
	require.Contains(t, k.says(0, append(load, "users="+first.Address)...), "--keys-db staff=ADDRESS")
	require.Contains(t, k.says(1, append(load, "staff="+first.Address)...), "another root key")
	k.says(0, append(load, first.Address, "--keys-db", "staff="+second.Address)...)

	require.Equal(t, keyRows{"vault": wrappedRoot, annRow: wrappedAnn, keytable.RecordsOwners.Name: "-"}, k.rowsOf(first))
	require.Equal(t, keyRows{"vault": staffRoot, bobRow: wrappedBob, keytable.RecordsOwners.Name: "-"}, k.rowsOf(second))

	require.NoError(t, os.WriteFile(k.files("tables")[0], []byte("damaged"), 0o600))
	require.Regexp(t, `keys/tables/\S+ has a wrong checksum`, k.verifies(1))
	require.Contains(t, k.says(1, append(load, first.Address)...), "wrong checksum")
}

func TestABackupFailsWithoutTheRootKeyOfAServiceThatHasEvents(t *testing.T) {
	t.Parallel()
	k := newKeyBackup(t, "sqlite")
	k.publishRealms()
	k.appendEvents(waltz.Transaction{Header: staffKind, Data: []byte(`{"login":"token1.22222222.0"}`)})
	require.NoError(t, k.backUp())

	require.Regexp(t, `lacks the table of keys of the service "staff".*--accept-lost-keys 1`, k.verifies(1))
	require.Contains(t, k.verifies(1, "-o", "json"), `"lacking_tables":["staff"]`)

	k.verifies(0, "--accept-lost-keys", "1", "--skip", "personal-keys")
	require.Contains(t, k.verifies(0, "--skip", "personal-keys"), `the table of keys of the service "staff", which is not in this backup`)
}

func TestATextThatOnlyLooksSealedFailsNoBackup(t *testing.T) {
	t.Parallel()
	k := newKeyBackup(t, "sqlite")
	k.publishRealms()
	k.appendEvents(sealedWith("33333333", bobRow, wrappedBob))

	require.NoError(t, k.backUp())

	require.Regexp(t, `not_checked .*look sealed.* 33333333`, k.verifies(1))
	k.verifies(0, "--skip", "personal-keys")
	require.NotContains(t, k.status(), "lacks the keys")
}

// faltering is a store whose first read fails.
type faltering struct {
	backup.Store
	failed atomic.Bool
}

func (f *faltering) Get(ctx context.Context, name string) ([]byte, error) {
	if !f.failed.Swap(true) {
		return nil, os.ErrDeadlineExceeded
	}
	return f.Store.Get(ctx, name)
}

func TestAVerificationFailsIfItCannotTellWhetherTheBackupHasKeys(t *testing.T) {
	t.Parallel()
	k := newKeyBackup(t, "sqlite")
	require.NoError(t, k.backUp())
	cmd := &invocation{stdout: io.Discard, stderr: io.Discard}

	err := new(backupVerifyFlags).verify(t.Context(), cmd, &faltering{Store: backup.Folder(k.dir)})

	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
}

func TestThePrintedConfigurationHidesThePasswordOfEachTableOfKeys(t *testing.T) {
	t.Parallel()
	stdout, stderr, code := runHere([]string{"backup", "run", "--print-config", "--keys-db", "sqlite://keys.db", "--keys-db", "postgres://app:hunter2@db/app"})

	require.Zero(t, code, stderr)
	require.Contains(t, stdout, "keys-db: ")
	require.NotContains(t, stdout, "hunter2")
}

// restoresBehindOldObjects gives the root key's shard over a page of outdated objects, as in a replica that gets no deletions.
func (k *keyBackup) restoresBehindOldObjects() {
	ctx := k.Context()
	store, err := openDestination("from", k.dir)
	require.NoError(k, err)
	require.NoError(k, k.backUp())
	early, err := store.List(ctx, "keys/vault/", "", 1)
	require.NoError(k, err)
	data, err := store.Get(ctx, early[0])
	require.NoError(k, err)
	k.set(keyRows{eveRow: wrappedEve})
	require.NoError(k, k.backUp())

	_, checksum, _ := strings.Cut(early[0], ".")
	require.NoError(k, parallel.Each(ctx, objectstore.PageNames+1, 16, func(ctx context.Context, i int) error {
		return store.Create(ctx, fmt.Sprintf("keys/vault/%019d.%s", i, checksum), data)
	}))

	require.Subset(k, k.loaded(), keyRows{annRow: wrappedAnn, eveRow: wrappedEve})
}

func TestAReplicaOfABackupRestoresEverybody(t *testing.T) {
	t.Parallel()
	newKeyBackup(t, "sqlite").restoresBehindOldObjects()
}
