package service_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

func TestAFollowUpThatCollidesIsDeadLettered(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).clocked()
	r := s.start(withLibrary(
		fullRoster().kind(),
		service.Then("row", 0, func(d *service.Decision, v returned) error { return d.Put(lent(v)) }),
		service.Then("value", 0, func(d *service.Decision, _ returned) error { return d.Put(enrol(2, "ann", "red")) }),
		service.Then("checked", 0, func(d *service.Decision, v returned) error {
			if loans.Has(d, v.Book) {
				return service.Unchanged()
			}
			return d.Put(lent(v))
		}))...)

	r.put(enrol(1, "ann", "red"), lent{"a"}, returned{"a"})

	soon(t, "all are settled", func() bool { return len(s.logged("waltz.aside:"))+len(s.logged("waltz.done:")) == 3 })
	require.Len(t, s.logged("waltz.aside:"), 2)
	s.outcomes("checked", 1)
	require.Regexp(t, `"a" exists already: .*Unchanged.*taken already`, fmt.Sprint(s.sql("SELECT error FROM waltz_reaction_errors ORDER BY task")))
}

func TestACollisionEndsOnlyTheTaskOfASchedule(t *testing.T) {
	t.Parallel()
	again := service.Then("again", 0, func(d *service.Decision, v lent) error { return d.Put(v) })
	box := service.NewSandbox(withLibrary(again)...)
	require.NoError(t, box.Given(lent{"a"}))
	_, err := box.Advance(0)
	require.ErrorContains(t, err, "exists already")

	once := service.Every("once", "@daily", "UTC", func(d *service.Decision, _ time.Time) error { return d.Put(lent{"a"}) })
	all, err := service.NewSandbox(withLibrary(once)...).Advance(week)
	require.NoError(t, err)
	require.Equal(t, []any{lent{"a"}}, all)
}
