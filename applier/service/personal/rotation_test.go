package personal

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

func TestMigrateKeepsTheOldSecretWhileAnInstanceNeedsIt(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	old, stopOld := start(t, o)
	next := strings.Repeat("22", 32)
	o.KeysSecret = next + "," + o.KeysSecret
	both, _ := start(t, o)
	ann := join(t, both, "ann")

	// This migrate waits as long as a real one, so the old instance has time to object on a slow machine.
	require.NoError(t, service.Migrate(t.Context(), o, append(events()[:2], Keys(byLeaving()))...))
	require.Equal(t, "name of ann", shown(t, old, ann))
	require.Equal(t, "name of bob", shown(t, both, join(t, old, "bob")))

	stopOld()
	require.NoError(t, service.Migrate(t.Context(), o, events()...))
	o.KeysSecret = next
	last, _ := start(t, o)
	require.Equal(t, "name of ann", shown(t, last, ann))
	require.Equal(t, "name of cy", shown(t, last, join(t, both, "cy")))
}

func TestAnInstanceWithAnOutdatedSecretSaysThatItOpensNothing(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	old, _ := start(t, o)
	ann := join(t, old, "ann")
	o.KeysSecret = strings.Repeat("22", 32) + "," + o.KeysSecret
	both, _ := start(t, o)

	require.NoError(t, followerOf(both).rewrap(t.Context()))

	require.ErrorContains(t, followerOf(old).checkOpens(t.Context(), true), "the master secret is wrong")
	_, err := Of(old).OpenAvailable(t.Context(), ann)
	require.ErrorContains(t, err, "the master secret is wrong")
	_, err = tryJoin(t, old, "", "bob")
	require.ErrorContains(t, err, "the master secret is wrong")
}

func TestAKeyUnderAnEarlierSecretIsNotListedAsLost(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	s, stop := start(t, o)
	join(t, s, "ann")
	stop()
	inKeys(t, o, "CREATE TABLE earlier AS SELECT * FROM waltz_personal_keys WHERE name LIKE 'person.%'")
	both := o
	o.KeysSecret = strings.Repeat("22", 32)
	both.KeysSecret = o.KeysSecret + "," + both.KeysSecret
	require.Contains(t, planned(t, o, events()...), "warning: the start would fail")
	require.NoError(t, service.Migrate(t.Context(), both, events()...))

	inKeys(t, o, "REPLACE INTO waltz_personal_keys SELECT * FROM earlier")
	_, err := Missing(t.Context(), o, events()...)
	require.ErrorContains(t, err, "add the earlier secret")

	require.NoError(t, service.Migrate(t.Context(), both, events()...))
	missing, err := Missing(t.Context(), o, events()...)
	require.NoError(t, err)
	require.Empty(t, missing)
}
