//go:build compat

package compat

import (
	"net/http"
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// One release stops while an event blocks its subscription. The other continues with that event, although
// its database is empty. It sends the same message, and repeats nothing that was delivered.
func TestSubscriptionContinues(t *testing.T) {
	eachDirection(t, checkSubscriptions, func(t *testing.T, first, second *release) {
		_, log := startLog(t, first, t.TempDir(), "--partitions", "1") // only a partition has an order
		blocking := first.name
		feeder := startService(t, first.application(t, "feeder"), log, newSQLite(t))
		feeder.invite("before")
		feeder.says(t, "delivered {before}", 1)
		feeder.invite(blocking)
		feeder.invite("behind")
		feeder.says(t, "refused {"+blocking+"}", 1)
		feeder.stop(t)
		refused := feeder.messages("refused")[0]

		feeder = startService(t, second.application(t, "feeder"), log, newSQLite(t))
		feeder.invite("after")
		feeder.says(t, "delivered {after}", 1)
		feeder.stop(t)

		delivered := feeder.messages("delivered")
		var guests []string
		for _, m := range delivered {
			guests = append(guests, m.Event.Guest)
		}
		require.Equal(t, []string{blocking, "behind", "after"}, guests)
		require.NotEmpty(t, refused.Key)
		require.Equal(t, refused, delivered[0], "the receiver recognizes a repeated message")
	})
}

// The last release without subscriptions serves beside one, and after its rollback. No event is lost or repeated.
func TestSubscriptionSurvivesARollback(t *testing.T) {
	t.Parallel()
	old, now := find(t, sixthRelease), find(t, checkout)
	p, db := newProvider(t, nil), newSQLite(t)
	_, log := startLog(t, old, t.TempDir())

	earlier := startService(t, old.application(t, "mailer"), p.URL, log, db)
	earlier.invite("before")
	current := startService(t, now.application(t, "feeder"), log, db)
	earlier.invite("beside")
	current.says(t, "delivered {before}", 1)
	current.says(t, "delivered {beside}", 1)
	current.stop(t)
	earlier.stop(t)

	for _, db := range []string{db, newSQLite(t)} {
		earlier = startService(t, old.application(t, "mailer"), p.URL, log, db)
		earlier.invite("rolled-back")
		earlier.stop(t)
	}

	current = startService(t, now.application(t, "feeder"), log, db)
	current.says(t, "delivered {rolled-back}", 1)
	require.Equal(t, 1, current.said("delivered {"))
}

// invite invites a guest, whose name is also the idempotency key.
func (i *instance) invite(guest string) {
	i.t.Helper()
	i.post(http.StatusOK, "/guests", guest, `{"Guest":"`+guest+`"}`)
}

// message is the JSON of a service.Message, as a receiver gets it.
type message struct {
	Position struct {
		place
		Time string
	}
	Kind, Key string
	Event     struct{ Guest string }
}

// messages returns the messages that a feeder has "delivered" or "refused", in their order.
func (i *instance) messages(outcome string) (all []message) {
	i.t.Helper()
	log, err := os.ReadFile(i.log)
	require.NoError(i.t, err)

	for _, m := range regexp.MustCompile(`(?m)^`+outcome+` \S+ (.*)$`).FindAllStringSubmatch(string(log), -1) {
		all = append(all, decode[message](i.t, m[1]))
	}
	return all
}
