package guards

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

func statusOf(err error) int {
	status, _ := serve.Answers{}.Status(err)
	return status
}

// keyed returns a charge whose note is the beginning of a new ID.
func keyed(key string, c charge) work {
	return work{key: key, request: c, execute: func(ctx context.Context, q query, b *txcontext.Builder) error {
		c.Note = b.NewID().String()[:8]
		return charging(c, card.Int(c.Card))(ctx, q, b)
	}}
}

func (in *instance) noteOf(w work) string {
	in.t.Helper()
	res, err := in.run(w)
	require.NoError(in.t, err)
	event, err := charged.Decode(*res.Event)
	require.NoError(in.t, err)
	return event.Value.Note
}

func (s *site) void(id waltz.ID) waltz.ID {
	found, err := s.client.Fetch(s.t.Context(), 0, []waltz.ID{id})
	require.NoError(s.t, err)
	record, err := s.client.Append(s.t.Context(), 0, void.Transaction(&found[0], "charged", "a mistake", "an operator"))
	require.NoError(s.t, err)
	return record
}

func TestAKeyNamesOneRequest(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		in := s.start(applier.Options{})
		first := in.noteOf(keyed("k", seven))

		res, err := in.run(keyed("k", charge{Card: 7, Dollars: 11}))

		require.ErrorIs(t, err, txcontext.ErrKeyReused)
		require.Equal(t, http.StatusUnprocessableEntity, statusOf(err))
		require.False(t, res.AlreadyDone)
		type refund charge
		_, err = in.run(work{key: "k", request: refund(seven), execute: putting(fined, seven)})
		require.ErrorIs(t, err, txcontext.ErrKeyReused)
		require.Equal(t, first, in.noteOf(keyed("k", seven)))
		require.EqualValues(t, 0, s.end())
	})
}

func TestAKeyNeedsARequestThatCanBeCompared(t *testing.T) {
	t.Parallel()
	in := newSite(t, "sqlite", 1).start(applier.Options{})

	_, err := in.run(work{key: "k", execute: putting(charged, seven)})
	require.ErrorContains(t, err, "Work.Request")

	_, err = in.run(work{key: "k", request: struct{ dollars int }{10}, execute: putting(charged, seven)})
	require.ErrorContains(t, err, "capital letter")
}

func TestTheKeyOfAnotherProgramIsRefused(t *testing.T) {
	t.Parallel()
	s := newSite(t, "sqlite", 1)
	in := s.start(applier.Options{})
	theirs := newSite(t, "sqlite", 1)
	theirs.client = s.client
	theirs.start(applier.Options{Name: "shop"}).noteOf(keyed("same request", seven))
	s.append(waltz.NewKind[charge]("shop.ordered"), "other kind", seven)

	for _, key := range []string{"same request", "other kind"} {
		_, err := in.run(keyed(key, seven))
		require.ErrorIs(t, err, txcontext.ErrKeyReused, key)
	}
}

func TestAKeyWithoutAFingerprintIsDone(t *testing.T) {
	t.Parallel()
	s := newSite(t, "sqlite", 1)
	s.append(charged, "k", charge{Card: 7, Note: "earlier"}, card.ID(7).Append())

	require.Equal(t, "earlier", s.start(applier.Options{}).noteOf(keyed("k", seven)))
}

func TestAKeyWithoutAFingerprintIsDoneIfTheContextPutsItsKind(t *testing.T) {
	t.Parallel()
	s := newSite(t, "sqlite", 1)
	viewed := waltz.NewKind[charge]("viewed") // only others handle it
	s.append(viewed, "k", seven)

	result, err := s.start(applier.Options{}).run(work{key: "k", request: seven, execute: putting(viewed, seven)})

	require.NoError(t, err)
	require.True(t, result.AlreadyDone)
	require.EqualValues(t, 0, s.end())
}

func TestAnIDFollowsFromTheKeyAlone(t *testing.T) {
	t.Parallel()
	in, restored := newSite(t, "sqlite", 1).start(applier.Options{}), newSite(t, "sqlite", 1).start(applier.Options{})
	other := restored.noteOf(keyed("other", seven))

	require.Equal(t, in.noteOf(keyed("k", seven)), restored.noteOf(keyed("k", seven)))
	require.NotEqual(t, other, in.noteOf(keyed("k", seven)))
	require.NotEqual(t, in.noteOf(keyed("", seven)), in.noteOf(keyed("", seven)))
}

func TestAViewThatHasAppliedAVoidTransactionDecidesNothing(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		in := s.start(applier.Options{})
		in.noteOf(keyed("k", seven))
		in.reaches(s.void(0))

		err := in.try(charging(seven, card.ID(7)))

		require.ErrorContains(t, err, "transaction 0 of partition 0, which is void now")
		require.Equal(t, http.StatusServiceUnavailable, statusOf(err))

		rebuilt := newSite(t, s.system, 1)
		rebuilt.client = s.client
		in = rebuilt.start(applier.Options{}).reaches(s.end())
		_, err = in.run(keyed("k", seven))
		require.ErrorIs(t, err, txcontext.ErrVoid)
		in.noteOf(keyed("new", seven))
	})
}

func TestAKeyedTransactionWithoutLocksStopsNoOtherView(t *testing.T) {
	t.Parallel()
	s := newSite(t, "sqlite", 1)
	in := s.start(applier.Options{})

	_, err := in.run(work{key: "k", request: seven, execute: putting(waltz.NewKind[charge]("viewed"), seven)})

	require.NoError(t, err, "the view has passed the unknown kind")
}
