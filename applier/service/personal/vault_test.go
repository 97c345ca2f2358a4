package personal

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/fingerprint"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

func TestAnErasureReachesEveryInstanceAndSurvivesLostCommits(t *testing.T) {
	t.Parallel()
	for _, system := range dbtest.Systems() {
		t.Run(system, func(t *testing.T) {
			o, _ := newSite(t, system)
			eraseOnTwoInstances(t, o)
		})
	}
}

func eraseOnTwoInstances(t *testing.T, o service.Options) {
	all := append(events()[:2], Keys(byLeaving())) // no regular check is likely to notice the loss first
	first, _ := start(t, o, all...)
	o.Database = newFile(t)
	second, _ := start(t, o, all...)
	both := []*service.Service{first, second}

	// All callers race for the person's first key.
	names, err := parallel.Collect(t.Context(), 8, 8, func(_ context.Context, i int) (Text, error) { return tryJoin(t, both[i%2], "", "ann") })
	require.NoError(t, err)
	for _, name := range names {
		require.Equal(t, "name of ann", shown(t, second, name))
	}
	bob := join(t, first, "bob")
	revive := dumpKeys(t, o)

	put(t, first, left{"ann"})
	for _, s := range both {
		opened, err := Of(s).OpenAll(t.Context(), append(names, bob, "")...)
		require.NoError(t, err)
		require.Equal(t, map[Text]string{bob: "name of bob", "": ""}, opened)
	}
	_, err = tryJoin(t, second, "", "ann")
	require.ErrorIs(t, err, ErrErased)

	revive()
	require.NotEqual(t, "name of ann", shown(t, second, names[0]))
	eventually(t, func() bool { return shown(t, second, names[0]) == "erased" })
}

func TestARoleWithoutDDLErasesThroughAPooler(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	server := servers.PostgreSQL(t)
	address := server.NewDatabase(t)
	o, _ := newSite(t, "sqlite")
	owner := o
	owner.KeysDatabase = postgres.At(address)
	owner.KeysSecret = ""

	require.NoError(t, service.Migrate(t.Context(), owner, events()...))
	parsed, err := url.Parse(address)
	require.NoError(t, err)
	name := parsed.Path[1:]
	inKeys(t, owner, "CREATE ROLE "+name, "GRANT SELECT, INSERT, UPDATE, DELETE ON waltz_personal_keys TO "+name,
		"ALTER DATABASE "+name+" SET default_transaction_isolation = serializable", "ALTER DATABASE "+name+" SET role = "+name)
	o.KeysDatabase = postgres.At(dbtest.PgBouncer(t, server, "transaction").URL(name))
	s, _ := start(t, o)

	ann := join(t, s, "ann")
	require.Equal(t, "name of ann", shown(t, s, ann))
	put(t, s, left{"ann"})
	require.Equal(t, "erased", shown(t, s, ann))
	require.ErrorContains(t, Of(s).store.(*follower).DB.QueryRow("CREATE TABLE other (n int)").Scan(), "permission denied")
}

func TestOldKeysReviveNobodyAndReportWhomTheyLack(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	s, stop := start(t, o)
	ann := join(t, s, "ann")
	loadOld := dumpKeys(t, o)
	bob := join(t, s, "bob")
	put(t, s, left{"ann"})
	stop()

	loadOld()
	o.Version = 2
	o.HoldReactions = true
	s, _ = start(t, o)
	f := Of(s).store.(*follower)

	require.Equal(t, "erased", shown(t, s, ann))
	eventually(t, func() bool { return errors.Is(f.checkMissing(t.Context()), ErrKeyMissing) })

	// A new key does not hide the loss, and an erasure settles it.
	require.Equal(t, "name of bob", shown(t, s, join(t, s, "bob")))
	require.Equal(t, ErrKeyMissing.Error(), shown(t, s, bob))
	put(t, s, left{"bob"})
	require.Equal(t, "erased", shown(t, s, bob))
	require.NoError(t, f.checkMissing(t.Context()))
}

func TestAMarkOfALostHistoryHidesNoErasure(t *testing.T) {
	t.Parallel()
	for _, ahead := range []waltz.ID{-1, 0, 5} {
		o, log := newSite(t, "sqlite")
		s, stop := start(t, o)
		ann := join(t, s, "ann")
		revive := dumpKeys(t, o)
		put(t, s, left{"ann"})
		put(t, s, user{ID: "ann"})
		stop()

		revive()
		inKeys(t, o, "DELETE FROM waltz_personal_keys WHERE name LIKE 'mark.%'")
		p := log.Client().PartitionFor("ann")
		last := waltz.ID(len(log.All(p)) - 1)
		inKeys(t, o, fmt.Sprintf("INSERT INTO waltz_personal_keys VALUES ('%s', '%d 99')", Of(s).store.(*follower).marks[p], last+ahead))
		s, _ = start(t, o)

		require.Equal(t, "erased", shown(t, s, ann))
	}
}

func TestOnlyTheRightKeysAndSecretStart(t *testing.T) {
	t.Parallel()
	right, _ := newSite(t, "sqlite")
	s, _ := start(t, right)
	join(t, s, "ann")
	other, _ := newSite(t, "sqlite")
	start(t, other)
	empty := service.Options{KeysDatabase: newFile(t)}

	for _, c := range []struct {
		keys         service.Database
		secret, want string
	}{
		{nil, right.KeysSecret, "set WALTZ_KEYS_DB"},
		{right.KeysDatabase, "hunter2", "64 hexadecimal digits"},
		{right.KeysDatabase, strings.Repeat("22", 32), "the master secret is wrong"},
		{empty.KeysDatabase, right.KeysSecret, "are missing"},
		{other.KeysDatabase, right.KeysSecret, "in another table"},
	} {
		o := right
		o.KeysDatabase = c.keys
		o.KeysSecret = c.secret

		_, err := service.Open(t.Context(), o, events()...)

		require.ErrorContains(t, err, c.want)
		require.NotContains(t, err.Error(), c.secret)
	}

	inKeys(t, empty, "CREATE TABLE waltz_personal_keys (n int)") // a dump can still be loaded

	inKeys(t, right, "DELETE FROM waltz_personal_keys")
	_, err := tryJoin(t, s, "", "bob")
	require.ErrorIs(t, err, ErrKeyMissing, "a running instance writes no key into an emptied table")
}

func TestMigrateRotatesTheSecret(t *testing.T) {
	t.Parallel()
	for _, system := range dbtest.Systems() {
		t.Run(system, func(t *testing.T) {
			o, _ := newSite(t, system)
			s, stop := start(t, o)
			ann := join(t, s, "ann")
			put(t, s, left{"bob"})
			require.Equal(t, "name of ann", shown(t, s, ann))
			token := Of(s).Token("login", "ann")
			stop()

			next := strings.Repeat("22", 32)
			o.KeysSecret = next + "," + o.KeysSecret
			require.NoError(t, service.Migrate(t.Context(), o, events()...))
			o.KeysSecret = next
			s, _ = start(t, o)

			require.Equal(t, "name of ann", shown(t, s, ann))
			require.Equal(t, token, Of(s).Token("login", "ann"))
		})
	}
}

func TestTheLogConfirmsNoGuessOfARequest(t *testing.T) {
	t.Parallel()
	type body struct{ Name, Unset string }
	do := func(s *service.Service, key, name string) (txcontext.Result, error) {
		_, res, err := service.Do(t.Context(), s, service.Request{Method: "join", Key: key, Body: body{Name: name}},
			func(*service.Decision) (user, error) { return user{ID: "1"}, nil })
		return res, err
	}
	o, log := newSite(t, "sqlite")
	s, stop := start(t, o, events()[:2]...)
	before, err := do(s, "before", "Ann")
	require.NoError(t, err)
	stop()

	s, _ = start(t, o)
	after, err := do(s, "after", "Ann")
	require.NoError(t, err)

	all := log.All(after.Partition)
	for _, guess := range []string{`{"Name":"Ann","Unset":""}`, `{"Name":"Ann"}`} {
		require.True(t, all[before.ID].Took(fingerprint.RequestLock.Text(guess)))
		require.False(t, all[after.ID].Took(fingerprint.RequestLock.Text(guess)))
	}
	for _, key := range []string{"before", "after"} {
		res, err := do(s, key, "Ann")
		require.NoError(t, err)
		require.True(t, res.AlreadyDone)
		_, err = do(s, key, "Bob")
		require.ErrorIs(t, err, service.ErrKeyReused)
	}
}

func TestMistakesThatWouldLeakAreRefused(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	s, _ := start(t, o)
	ann := join(t, s, "ann")

	for _, plain := range []user{{ID: "1", Name: "Ann Plain"}, {ID: "1", Login: "Ann Plain"}} {
		_, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(plain) })
		require.ErrorContains(t, err, errNotSealed.Error())
		require.NotContains(t, err.Error(), "Ann Plain")
	}

	_, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(user{ID: shown(t, s, ann)}) })
	require.ErrorIs(t, err, errOpened)

	_, err = tryJoin(t, s, "sign-up:name of bob", "bob")
	require.ErrorContains(t, err, "use a random key")

	second, err := service.Open(t.Context(), o, events()...)
	require.NoError(t, err)
	service.Handle(second, func(d *service.Decision, u user) error { return d.Put(u) })
	service.Reply(second, 200, func(*http.Request, Text) (any, error) { return "", nil })
	require.Regexp(t, "(?s)user has.*seal it in the decision.*request personal.Text has", second.Run(t.Context()))
}

func TestWrongDeclarationsAreRefused(t *testing.T) {
	users := service.NewTable[string, user]("users")
	service.NewUnique(users, "name", func(_ string, u user) (Text, bool) { return u.Name, true })

	for want, all := range map[string][]service.Event{
		"use a personal.Token": {service.Apply("joined", func(*service.Writes, user) {}, users), Keys()},
		"no such kind":         {events()[0], events()[2]},
		"declared twice":       append(events(), Keys()),
	} {
		require.ErrorContains(t, service.NewSandbox(all...).Given(), want)
	}
}

func TestAStringInTheLogCannotBecomeAText(t *testing.T) {
	t.Parallel()
	type (
		before struct{ Name string }
		after  struct{ Name Text }
	)
	o, _ := newSite(t, "sqlite")
	s, stop := start(t, o, service.Apply("named", func(*service.Writes, before) {}))
	put(t, s, before{"Ann"})
	require.NoError(t, s.CatchUp(t.Context()))
	stop()

	plan, err := service.Plan(t.Context(), o, service.Apply("named", func(*service.Writes, after) {}), Keys())

	require.NoError(t, err)
	require.False(t, plan.OK())
	require.Contains(t, plan.String(), errNotSealed.Error())
}

func TestCallersThatHoldConnectionsStillGetTheirKeys(t *testing.T) {
	t.Parallel()
	for _, system := range dbtest.Systems() {
		t.Run(system, func(t *testing.T) {
			o, _ := newSite(t, system)
			o.Database = o.KeysDatabase
			o.MemoryMax = -1 // each decision holds a snapshot
			s, _ := start(t, o)

			err := parallel.Each(t.Context(), 32, 32, func(ctx context.Context, i int) error {
				name, err := tryJoin(t, s, "", fmt.Sprint(i))
				return errors.Join(err, s.Read(ctx, func(ctx context.Context, _ service.View) error {
					_, err := Of(s).Open(ctx, name)
					return err
				}))
			})

			require.NoError(t, err)
		})
	}
}
