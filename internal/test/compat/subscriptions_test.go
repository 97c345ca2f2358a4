//go:build compat

package compat

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

// The last release without subscriptions serves beside one, and after its rollback. No event is lost or repeated.
func TestSubscriptionSurvivesARollback(t *testing.T) {
	t.Parallel()
	old, now := find(t, sixthRelease), find(t, checkout)
	p, db := newProvider(t, nil), newSQLite(t)
	_, log := startLog(t, old, t.TempDir())
	invite := func(in *instance, guest string) { in.post(http.StatusOK, "/guests", guest, `{"Guest":"`+guest+`"}`) }

	earlier := startService(t, old.application(t, "mailer"), p.URL, log, db)
	invite(earlier, "before")
	current := startService(t, now.application(t, "feeder"), log, db)
	invite(earlier, "beside")
	current.says(t, "delivered {before}", 1)
	current.says(t, "delivered {beside}", 1)
	current.stop(t)
	earlier.stop(t)

	for _, db := range []string{db, newSQLite(t)} {
		earlier = startService(t, old.application(t, "mailer"), p.URL, log, db)
		invite(earlier, "rolled-back")
		earlier.stop(t)
	}

	current = startService(t, now.application(t, "feeder"), log, db)
	current.says(t, "delivered {rolled-back}", 1)
	require.Equal(t, 1, current.said("delivered {"))
}
