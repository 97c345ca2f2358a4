package releases

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz"
)

func TestAnUnknownKindWaitsForANewerInstance(t *testing.T) {
	onSystems(t, dbtest.AnySystem(t), func(t *testing.T, system string) {
		s := newSite(t, newDatabase(t, system))
		require.NoError(t, s.client.DeclareKinds(t.Context(), "refunded"))
		old := s.start(options(), on(paid))
		s.put(paid, 1, account)
		refund := s.put(refunded, 2, account)
		last := s.put(paid, 3, account)

		require.Contains(t, old.waitsBefore(refund), `does not know the kind "refunded"`)
		require.Equal(t, []int{1}, s.amounts())

		s.start(options(), on(paid), on(refunded)).reaches(last).stop()
		old.reaches(s.put(paid, 4, account)).becomes(applier.StateApplying)
		require.Equal(t, []int{1, 2, 3, 4}, s.amounts())
	})
}

func TestAWaitingInstanceYieldsItsLease(t *testing.T) {
	onSystems(t, dbtest.AnySystem(t), func(t *testing.T, system string) {
		s := newSite(t, newDatabase(t, system))
		o := options()
		o.Mode = applier.ModeLease
		o.LeaseDuration = time.Hour

		// A new handler makes a running instance begin again, and renew its lease for a moment. So it comes first.
		newer, err := s.open(o, on(paid), on(refunded))
		require.NoError(t, err)
		old := s.start(o, on(paid))
		refund := s.put(refunded, 1, account)
		old.waitsBefore(refund)

		newer.run().reaches(refund)

		old.becomes(applier.StateStandingBy)
		require.Equal(t, []int{1}, s.amounts())
	})
}

func TestOutdatedInstancesWaitTogetherWithALease(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	o := options()
	o.Mode = applier.ModeLease
	o.LeaseDuration = time.Hour
	refund := s.put(refunded, 1, account)
	first := s.start(o, on(paid))
	first.waitsBefore(refund)

	other := s.start(o, on(paid))
	other.waitsBefore(refund)

	// An instance that began again would stand by, or take the lease back. Meanwhile it would give snapshots.
	_, err := first.sum(brief(t))
	require.ErrorIs(t, err, applier.ErrOutdated)
	require.NotContains(t, first.output.String()+other.output.String(), "starting again")

	other.stop()
	s.discard(first, waltz.Committed{ID: refund, Header: refunded.Header, Data: []byte(`{"amount":1}`)})
	first.reaches(refund)
}

// order has fields at two depths.
type order struct {
	Amount int `json:"amount"`
	Lines  []struct {
		Item string `json:"item"`
	} `json:"lines"`
}

func TestAnUnknownFieldWaitsUnlessItIsIgnored(t *testing.T) {
	t.Parallel()
	kind := waltz.NewKind[order]("paid")
	for field, data := range map[string]string{
		"note":           `{"amount":2,"note":"secret"}`,
		"lines.discount": `{"amount":2,"lines":[{"item":"a"},{"item":"b","discount":"secret"}]}`,
	} {
		t.Run(field, func(t *testing.T) {
			s := newSite(t, newSQLite(t))
			s.putJSON(paid, `{"AMOUNT":1,"lines":[{"Item":"a"}]}`) // encoding/json ignores the case
			id := s.putJSON(paid, data)

			old := s.start(options(), on(kind).ignoring("other"))
			require.Contains(t, old.waitsBefore(id), fmt.Sprintf("Ignoring(%q)", field))
			require.NotContains(t, old.output.String(), "secret")
			require.Equal(t, []int{1}, s.amounts())
			old.stop()

			s.start(options(), on(kind).ignoring(field)).reaches(id)
			require.Equal(t, []int{1, 2}, s.amounts())
		})
	}
}

// formats is a codec that does not know format 2.
type formats struct{ waltz.Codec[entry] }

func (formats) Decode(data []byte, e *entry) error {
	if strings.Contains(string(data), `"format":2`) {
		return fmt.Errorf("format 2: %w", applier.ErrOutdated)
	}
	return json.Unmarshal(data, e)
}

func TestNoPolicyPassesWhatIsOnlyOutdated(t *testing.T) {
	t.Parallel()
	withCodec := paid
	withCodec.Codec = formats{}
	for name, policy := range map[string]applier.Policy{
		"stop": applier.PolicyStop, "dead letter": applier.PolicyDeadLetter, "quarantine": applier.PolicyQuarantineKey, "skip": applier.PolicySkip,
	} {
		for says, kind := range map[string]waltz.Kind[entry]{"can't decode": withCodec, `the field "format"`: paid} {
			t.Run(name+"/"+says, func(t *testing.T) {
				s := newSite(t, newSQLite(t))
				o := options()
				o.Policy = policy
				o.IKnowThisLosesData = policy == applier.PolicySkip
				h := on(kind)
				h.sqlite = applier.Keyed(h.sqlite, func(waltz.Record[entry]) []string { return []string{"account"} })
				s.put(paid, 1)

				id := s.putJSON(paid, `{"amount":2,"format":2}`)

				require.Contains(t, s.start(o, h).waitsBefore(id), says)
				require.Equal(t, []int{1}, s.amounts())
			})
		}
	}
}

func TestWrongDataWaitsOnlyWithoutAPolicyForIt(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	wrong := s.putJSON(paid, `{"amount":"one"}`)
	last := s.put(paid, 2)

	stopping := s.start(options(), on(paid))
	require.Contains(t, stopping.waitsBefore(wrong), "can't decode")
	stopping.stop()

	o := options()
	o.Policy = applier.PolicyDeadLetter
	require.Equal(t, 1, s.start(o, on(paid)).reaches(last).Status()[0].Open)
}

func TestIgnoreTakesNamesAndNumbers(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	s.put(refunded, 1, account)
	s.put(waltz.Kind[entry]{Header: 7}, 2, account)
	other := s.put(waltz.Kind[entry]{Header: 8}, 3, account)

	in := s.start(options("refunded", "7"), on(paid))

	require.Contains(t, in.waitsBefore(other), `"8" in applier.Options.Ignore`)
	require.Empty(t, s.amounts())
	for _, kind := range []string{"paid", strconv.Itoa(int(paid.Header))} {
		_, err := s.open(options(kind), on(paid))
		require.ErrorContains(t, err, "that kind has a handler")
	}
}

func TestOnlyLocksOfTheApplicationNeedADeclaration(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	require.NoError(t, s.client.DeclareKinds(t.Context(), "waltz.capture.shop"))
	in := s.start(options(), on(paid))
	trace := waltz.TraceContext{TraceID: [16]byte{1}, SpanID: [8]byte{2}}.Locks()
	marker := func(name waltz.LockName) []waltz.Lock { return []waltz.Lock{account, name.ID(0).Append()} }

	for _, tx := range []waltz.Transaction{
		{Header: 1},
		{Header: 2, Key: "a key"},
		{Header: 3, Locks: trace},
		{Header: 4, Key: "another key", Locks: trace},
		{Header: 5, Locks: marker(txn.BookkeepingLock)},
		{Header: 6, Locks: marker(txn.CountLock)},
		{Header: fence.Header, Locks: []waltz.Lock{account}},
		{Header: horizon.Header, Locks: []waltz.Lock{account}},
		{Header: reaction.Header, Locks: []waltz.Lock{account}},
		{Header: txn.HeaderOf("waltz.capture.shop"), Locks: []waltz.Lock{account}},
	} {
		in.reaches(s.append(tx))
	}
	require.Empty(t, in.output.String())

	in.waitsBefore(s.append(waltz.Transaction{Header: 4, Key: "a third key", Locks: append(trace, account)}))
}

func TestStopUnknownWaitsBeforeAKindWithoutLocks(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	o := options()
	o.UnknownHeaders = applier.StopUnknown
	s.put(waltz.Kind[entry]{Header: fence.Header}, 1)

	s.start(o, on(paid)).waitsBefore(s.put(refunded, 2))
}

// The old instance is running, and has read the kinds before the new release adds one.
func TestAKindWithoutLocksWaitsIfAnotherReleaseHandlesIt(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, system string) {
		s := newSite(t, newDatabase(t, system))
		old := s.start(options(), on(paid)).reaches(s.put(paid, 1))
		s.start(options(), on(paid), on(refunded)).stop()
		old.reaches(s.put(paid, 2)) // a rollback works until the kind is used

		refund := s.put(refunded, 3)

		require.Contains(t, old.waitsBefore(refund), "only another release handles")
		s.start(options(), on(paid), on(refunded)).reaches(refund)
		require.Equal(t, []int{1, 2, 3}, s.amounts())
	})
}

// discard discards a transaction above the mark of a view on SQLite.
func (s *site) discard(in *instance, c waltz.Committed) {
	db := in.view.(*sqlite.View).Database()
	require.NoError(s.t, db.DiscardAhead(s.t.Context(), "books", 1, driver.Letter{Committed: c}))
}

// A log that has lost its tail gives the ID of a discarded transaction to another one.
func TestADiscardConcernsOnlyItsOwnTransaction(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	in, err := s.open(options(), on(paid))
	require.NoError(t, err)
	for id, kind := range []waltz.Kind[entry]{paid, refunded} {
		s.discard(in, waltz.Committed{ID: waltz.ID(id), Header: kind.Header, Data: []byte(`{"amount":9}`)})
	}
	s.put(paid, 1, account)
	refund := s.put(refunded, 2, account)

	in.run().waitsBefore(refund)
	require.Equal(t, []int{1}, s.amounts())

	s.discard(in, waltz.Committed{ID: refund, Header: refunded.Header, Data: []byte(`{"amount":2}`)})
	in.reaches(refund)
}
