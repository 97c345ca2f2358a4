package personal

import (
	"context"
	"crypto/rand"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

func TestServicesSharePersonsOnlyWithinARealm(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	s, _ := start(t, o)
	ours := join(t, s, "42")
	other, _ := newSite(t, "sqlite")
	other.Name = "shop"
	other.KeysDatabase = o.KeysDatabase
	shop, _ := start(t, other)
	theirs := join(t, shop, "42")

	put(t, shop, left{"42"})

	require.Equal(t, "erased", shown(t, shop, theirs))
	require.Equal(t, "name of 42", shown(t, s, ours))
	require.Equal(t, errRealm.Error(), shown(t, shop, ours))

	o.Name = "renamed"
	o.Database = newFile(t)
	_, err := service.Open(t.Context(), o, events()...)
	require.ErrorContains(t, err, "set Options.KeysRealm to the realm under which they were sealed")

	o.KeysRealm = "users"
	renamed, _ := start(t, o)
	require.Equal(t, "name of 42", shown(t, renamed, ours))
	put(t, renamed, left{"42"})
	require.Equal(t, "erased", shown(t, s, ours))
}

func TestARefusedTransactionErasesNobody(t *testing.T) {
	t.Parallel()
	o, log := newSite(t, "sqlite")
	s, _ := start(t, o)
	ann := join(t, s, "ann")

	for _, data := range []string{`{"ID":"ann"}`, `{"ID":"ann","KeepData":true}`, `{"ID":1}`} {
		log.Append(log.Client().PartitionFor("ann"), waltz.Transaction{Header: Of(s).store.(*follower).erasing[0], Data: []byte(data)})

		require.Equal(t, "name of ann", shown(t, s, ann))
	}
}

func TestAnOutdatedInstanceLeavesAnErasureToTheNextRelease(t *testing.T) {
	t.Parallel()
	for _, data := range []string{`{"ID":"ann","KeepData":true}`, `{"ID":["ann"]}`} {
		o, log := newSite(t, "sqlite")
		spy := judgeSpy{declaration{[]Erasure{byLeaving()}, time.Second}, make(chan extension.Instance, 1)}
		s, _ := start(t, o, append(events()[:2], service.Extend(spy))...)
		in := <-spy.instances
		join(t, s, "ann")
		put(t, s, left{"ann"})
		f := Of(s).store.(*follower)
		p := log.Client().PartitionFor("ann")

		// Only the follower sees the newer data, because the applier would end the instance.
		ctx, cancel := context.WithCancel(t.Context())
		judge := in.Judge
		in.Judge = func(ctx context.Context, c waltz.Committed) (any, error) {
			c.Data = []byte(data)
			return judge(ctx, c)
		}
		err := f.follow(ctx, p, in, cancel)
		cancel()

		require.ErrorAs(t, err, new(*model.Stop))
		rows, err := f.Get(t.Context(), f.marks[p])
		require.NoError(t, err)
		require.Empty(t, rows[f.marks[p]])
	}
}

// judgeSpy hands out the service's judge instead of following the log.
type judgeSpy struct {
	declaration
	instances chan extension.Instance
}

func (j judgeSpy) Open(ctx context.Context, o *service.Options, host extension.Host) (extension.Part, error) {
	part, err := j.declaration.Open(ctx, o, host)
	part.Run = func(ctx context.Context, in extension.Instance) {
		j.instances <- in
		<-ctx.Done()
	}
	return part, err
}

func TestAKeyThatNoStandbyHasSealsNothing(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	server := dbtest.PostgreSQL(t)
	o.KeysDatabase = postgres.At(server.NewDatabase(t))
	s, _ := start(t, o)
	db := Of(s).store.(*follower).DB
	exec := func(statements ...string) {
		for _, statement := range statements {
			_, err := db.ExecContext(t.Context(), statement)
			require.NoError(t, err)
		}
	}
	seal := func(subject string) error {
		done := make(chan error, 1)
		go func() {
			_, err := Of(s).Seal(t.Context(), subject, "name")
			done <- err
		}()
		eventually(t, func() bool {
			exec("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
			return len(done) > 0
		})
		return <-done
	}

	exec("ALTER SYSTEM SET synchronous_standby_names = absent", "SELECT pg_reload_conf()")
	eventually(t, func() bool { return seal(rand.Text()) != nil })
	require.ErrorIs(t, seal("ann"), waltz.ErrUnavailable)
	require.ErrorIs(t, seal("ann"), waltz.ErrUnavailable, "the key is visible now")

	exec("ALTER SYSTEM RESET synchronous_standby_names", "SELECT pg_reload_conf()")
	eventually(t, func() bool { return seal("ann") == nil })
}

func TestErasuresAreRepeatedPastAHole(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	folder := embedded.Options{Retention: "1MiB", Archive: t.TempDir()}
	folder.Storage.JournalFileBytes = 1 << 20
	o, _ := newSite(t, "sqlite")
	o.Log = "file://" + t.TempDir()
	o.Schemes = []waltz.Scheme{embedded.NewScheme(folder)}
	s, stop := start(t, o)
	log := Of(s).host.Log
	for range 64 {
		_, err := log.Append(t.Context(), 0, waltz.Transaction{Data: make([]byte, 64<<10)})
		require.NoError(t, err)
	}
	var onlyInPacks int64
	eventually(t, func() bool {
		pruned, _ := backup.Prune(t.Context(), backup.Folder(folder.Archive), backup.PruneOptions{})
		onlyInPacks += pruned.Verified
		bounds, _ := log.Bounds(t.Context(), 0)
		return bounds.LocalStart > 20 && onlyInPacks > 2
	})
	ann := join(t, s, "ann")
	bob := join(t, s, "bob")
	revive := dumpKeys(t, o)
	put(t, s, left{"ann"})
	require.NoError(t, s.CatchUp(t.Context()))
	stop()

	revive()
	inKeys(t, o, "DELETE FROM waltz_personal_keys WHERE name LIKE 'mark.%'")
	packs, _ := filepath.Glob(folder.Archive + "/packs/*/0/data/*/*")
	require.NoError(t, os.Remove(packs[1]))
	folder.AcceptArchiveLoss = 20
	folder.AllowHoles = true
	o.Schemes = []waltz.Scheme{embedded.NewScheme(folder)}
	s, _ = start(t, o)

	require.Equal(t, "erased", shown(t, s, ann))
	require.Equal(t, "name of bob", shown(t, s, bob))
}

func TestEqualRequestsLookUnrelatedAndRepeatUnderAnAlias(t *testing.T) {
	t.Parallel()
	o, log := newSite(t, "sqlite")
	post := func(pattern, caller, body string) []waltz.Committed {
		s, stop := start(t, o)
		defer stop()
		mux := http.NewServeMux()
		mux.Handle(pattern, service.Handle(s, func(d *service.Decision, _ left) error { return d.Put(user{ID: "1"}) }))
		r := httptest.NewRequestWithContext(service.WithCaller(t.Context(), caller), http.MethodPost, "/users/1", strings.NewReader(body))
		r.Header.Set("Idempotency-Key", "k")
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, r)
		require.Less(t, w.Code, 300, w.Body.String())
		return slices.DeleteFunc(log.All(log.Client().PartitionFor("1")), func(c waltz.Committed) bool { return !strings.HasPrefix(c.Key, "caller:") })
	}

	post("POST /users/{id}", "ann", `{"ID":"same"}`)
	post("POST /users/{id}", "bob", `{"ID":"same"}`)
	post("POST /users/{id}", "eve", `{"ID":"other"}`)
	all := post("POST /users/{user}", "ann", `{"ID":"same"}`)

	require.Len(t, all, 3)
	for _, hash := range all[0].LockHashes() {
		require.Equal(t, slices.Contains(all[2].LockHashes(), hash), slices.Contains(all[1].LockHashes(), hash))
	}
}
