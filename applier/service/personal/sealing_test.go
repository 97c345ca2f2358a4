package personal

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup/keys"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
)

func TestOnlyADecisionThatSucceedsLeavesAKey(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	s, _ := start(t, o)
	sealAndReturn := func(result error) error {
		_, err := s.Decide(t.Context(), "", func(d *service.Decision) error {
			Seal(d, "ann", "name of ann")
			return result
		})
		return err
	}

	require.Error(t, sealAndReturn(service.Decline(errors.New("taken"))))
	require.Zero(t, livingKeys(t, o))

	require.NoError(t, sealAndReturn(service.Unchanged()))
	require.Equal(t, 1, livingKeys(t, o))
}

// faultyCommits calls a function between each commit and its answer. Its instances don't follow the log, so only the
// request can save its key.
type faultyCommits struct {
	declaration
	fault func()
}

func (f faultyCommits) Open(ctx context.Context, o *service.Options, host extension.Host) (extension.Part, error) {
	part, err := f.declaration.Open(ctx, o, host)
	confirm := part.Confirm
	part.Run = extension.None().Run
	part.Confirm = func(ctx context.Context, w extension.Work, transaction any) error {
		f.fault()
		return confirm(ctx, w, transaction)
	}
	return part, err
}

func TestAKeyThatIsLostBeforeItsCommitIsStoredBeforeTheAnswer(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"in the decision", "before the decision", "also by a retry"} {
		t.Run(how, func(t *testing.T) {
			o, _ := newSite(t, "sqlite")
			other, _ := start(t, o)
			failOver := func() {
				inKeys(t, o, "DELETE FROM waltz_personal_keys WHERE name LIKE 'person.%'")
				if how == "also by a retry" {
					join(t, other, "ann")
				}
			}
			s, stop := start(t, o, append(events()[:2], service.Extend(faultyCommits{declaration{erasures: []Erasure{byLeaving()}}, failOver}))...)

			var ann Text
			var err error
			if how == "before the decision" {
				ann, err = Of(s).Seal(t.Context(), "ann", "name of ann")
				put(t, s, user{ID: "ann", Name: ann})
			} else {
				ann, err = tryJoin(t, s, "", "ann")
			}
			require.NoError(t, err)
			stop()

			require.Equal(t, "name of ann", shown(t, other, ann))
			put(t, other, left{"ann"})
			require.Equal(t, "erased", shown(t, other, ann))
			require.Zero(t, livingKeys(t, o))
		})
	}
}

func TestAnInstanceStoresALostKeyAgainAfterItsCallerHasLeft(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	sealer, _ := start(t, o)
	other, _ := start(t, o)
	ann, err := Of(sealer).Seal(t.Context(), "ann", "name of ann")
	require.NoError(t, err)

	inKeys(t, o, "DELETE FROM waltz_personal_keys WHERE name LIKE 'person.%'")
	put(t, other, user{ID: "ann", Name: ann})

	eventually(t, func() bool { return shown(t, other, ann) == "name of ann" })
}

func TestABackupRestoresALostKeyOfSomebodyWhoHasANewOne(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	s, stop := start(t, o)
	loadOld := dumpKeys(t, o)
	before := join(t, s, "ann")
	join(t, s, "bob")
	store, err := objectstore.Open(t.TempDir())
	require.NoError(t, err)
	require.NoError(t, (&keys.Saver{Tables: []keytable.Table{followerOf(s).Table}, Logger: o.Logger}).Save(t.Context(), Of(s).host.Log, store, nil, true))
	stop()

	loadOld()
	s, stop = start(t, o)
	after := join(t, s, "ann")
	join(t, s, "bob")
	table := followerOf(s).Table
	stop()

	table.DB, _, err = service.OpenDB(o.KeysDatabase)
	require.NoError(t, err)
	defer table.DB.Close()
	_, err = keys.Load(t.Context(), store, []keys.Target{{Table: table}})
	require.NoError(t, err)
	inKeys(t, o, "UPDATE waltz_personal_keys SET content = 'erased' WHERE name = 'person."+Of(s).realm.person("bob")+"'")

	s, _ = start(t, o)
	eventually(t, func() bool { return countRows(t, o, "name LIKE 'loaded.%'") == 0 })
	require.Equal(t, "name of ann", shown(t, s, before))
	require.Equal(t, "name of ann", shown(t, s, after))

	put(t, s, left{"ann"})
	require.Equal(t, "erased", shown(t, s, before))
	require.Zero(t, livingKeys(t, o))
}

func TestOneLostKeyBreaksNoListAndItsPersonCanBeErased(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	s, stop := start(t, o)
	ann := join(t, s, "ann")
	loadOld := dumpKeys(t, o)
	bob := join(t, s, "bob")
	stop()
	loadOld()
	s, _ = start(t, o)

	opened, err := Of(s).OpenAvailable(t.Context(), ann, bob)
	require.NoError(t, err)
	require.Equal(t, map[Text]string{ann: "name of ann", "": ""}, opened)
	require.ErrorIs(t, followerOf(s).checkMissing(t.Context()), ErrKeyMissing)

	missing, err := Missing(t.Context(), o, events()...)
	require.NoError(t, err)
	require.Len(t, missing, 1)
	put(t, s, left{missing[0].Subject})
	require.Equal(t, "erased", shown(t, s, bob))
	missing, err = Missing(t.Context(), o, events()...)
	require.NoError(t, err)
	require.Empty(t, missing)

	inKeys(t, o, "DELETE FROM waltz_personal_keys WHERE name = 'vault'")
	require.ErrorIs(t, followerOf(s).checkOpens(t.Context(), true), ErrKeyMissing)
}
