//go:build compat

package compat

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// The checkout has lengthened the idempotency keys of two records that stop reactions. An instance reads such keys
// from its tables when it starts, so these tests restart an instance of 0.8.0 while the record applies.

// 0.8.0 takes a pause by the command resume for an operator's pause. Either release can lift it.
func TestAReleaseObeysThePauseOfResume(t *testing.T) {
	t.Parallel()
	old, now := find(t, eighthRelease), find(t, checkout)
	for r, lift := range map[*release][]string{
		old: {"reaction", "resume", "--reaction", "expire"},
		now: {"resume", "--yes"},
	} {
		t.Run("lifted by "+r.name, func(t *testing.T) {
			s := newShopAfterLoss(t, old)
			s.succeeds(now, "resume", "--yes", "--keep-timers-paused")

			s.restart()
			s.says(t, "reaction=expire paused=true", 1)
			s.post(http.StatusOK, "/orders", "", `{"Order":"second"}`)
			s.awaitOutcomes("second|1|0")
			require.Contains(t, s.holds(old), "an operator has paused expire")
			require.Contains(t, s.holds(now), "and then let the timers run")
			s.awaitOutcomes("second|1|0")

			s.succeeds(r, lift...)
			s.awaitOutcomes("second|1|1")
			require.Contains(t, s.succeeds(now, "resume"), "nothing is held\n")
		})
	}
}

// 0.8.0 runs no reaction after the checkout's record of a loss, until either release accepts that loss.
func TestAReleaseObeysTheRecordOfALoss(t *testing.T) {
	t.Parallel()
	old, now := find(t, eighthRelease), find(t, checkout)
	for _, r := range []*release{old, now} {
		t.Run("accepted by "+r.name, func(t *testing.T) {
			const warning = "the log has lost transactions, so no effect, timer or follow-up runs"
			s := newShopAfterLoss(t, old)
			s.says(t, warning, 1)

			// The command also waits until the tables have the record.
			require.Contains(t, s.holds(r), "the log has lost its last transactions")
			s.restart()
			s.says(t, warning, 1)
			s.post(http.StatusOK, "/orders", "", `{"Order":"second"}`)
			require.Contains(t, s.holds(now), "shop/charge runs, with 1 open task")
			s.awaitOutcomes("second|0|0")

			s.succeeds(r, "resume", "--yes")
			s.awaitOutcomes("second|1|1")
			require.Contains(t, s.succeeds(now, "resume"), "nothing is held\n")
		})
	}
}

// shopAfterLoss is a running shop whose orders expire at once.
type shopAfterLoss struct {
	*instance
	log, db string
	serve   func() *instance
}

// newShopAfterLoss starts a release's shop, and lets it finish one order. Then it records a loss as the checkout does.
func newShopAfterLoss(t *testing.T, r *release) *shopAfterLoss {
	s := &shopAfterLoss{db: newSQLite(t)}
	_, s.log = startLog(t, r, t.TempDir())
	p := newProvider(t, nil)
	s.serve = func() *instance {
		return startService(t, r.application(t, "shop"), "-provider", p.URL, "-hold", "1ms", s.log, s.db)
	}

	s.instance = s.serve()
	s.post(http.StatusOK, "/orders", "", `{"Order":"first"}`)
	s.awaitOutcomes()
	recordLoss(t, s.log, "shop")
	return s
}

// recordLoss appends the records with which an instance of the checkout reports a lost tail.
func recordLoss(t *testing.T, log, service string) {
	ctx := patient(t)
	client, err := waltz.Dial(ctx, log, waltz.Options{})
	require.NoError(t, err)
	defer func() { require.NoError(t, client.Close()) }()

	key := reaction.LostKey(service, "0-1", time.Now(), time.Now().Add(-time.Minute))
	record := reaction.Record{Step: reaction.Lost, Service: service}
	for p := range waltz.Partition(partitions) {
		end, err := client.Bounds(ctx, p)
		require.NoError(t, err)
		tx := waltz.Transaction{Header: reaction.Header, Data: record.Data(), Key: key, Unseen: end.HighWaterMark + 1, Stamp: end.Stamp}
		_, err = client.Append(ctx, p, tx)
		require.NoError(t, err)
	}
}

func (s *shopAfterLoss) restart() {
	s.stop(s.t)
	s.instance = s.serve()
}

// awaitOutcomes waits until the orders after the first have some numbers of charges and expiries.
func (s *shopAfterLoss) awaitOutcomes(later ...string) {
	s.t.Helper()
	awaitRows(s.t, s.daemon, s.db, "SELECT id, charges, expiries FROM orders", append([]string{"first|1|1"}, later...)...)
}

func (s *shopAfterLoss) command(r *release, args ...string) (string, error) {
	program := r.waltz(s.t)
	return try(patient(s.t), program, append(args, "--log", s.log, "--db", s.db, "--timeout", "2m")...)
}

// succeeds runs a release's command on the shop's log and database, and returns its output.
func (s *shopAfterLoss) succeeds(r *release, args ...string) string {
	s.t.Helper()
	out, err := s.command(r, args...)
	require.NoError(s.t, err, out)
	return out
}

// holds returns what a release's command resume lists without a confirmation. Something must be held.
func (s *shopAfterLoss) holds(r *release) string {
	s.t.Helper()
	out, err := s.command(r, "resume")
	require.Error(s.t, err, out)
	return out + err.Error()
}
