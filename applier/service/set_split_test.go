package service_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// The new instances can't see the outcomes, so the old one seems stuck to them.
func TestASplitLeavesCrossingFollowUpsToTheOldInstance(t *testing.T) {
	testrun.Long(t)
	const lease = time.Second
	for _, delay := range []time.Duration{0, 3 * lease} {
		t.Run(fmt.Sprint("delay=", delay), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := onSQLite(t, 2).leased(lease)
				log := s.log.Client()
				nextIn := func(book string) string {
					for log.PartitionFor(book) != 1 {
						book += "+"
					}
					return book
				}
				events := withLibrary(service.Then("next", delay, func(d *service.Decision, r returned) error {
					return d.Put(lent{nextIn(r.Book + " again")})
				}))
				old := s.start(events...)
				sent := 0
				send := func(pause time.Duration) {
					book := fmt.Sprint("book ", sent)
					for log.PartitionFor(book) != 0 {
						book += "+"
					}
					old.put(lent{book}, returned{book})
					sent++
					time.Sleep(pause)
				}
				send(5 * lease)
				split := s.emptied().only(0)
				first := split.start(events...)
				second := split.start(events...)
				for n := range 24 {
					send(time.Duration(n%6) * lease / 2)
				}
				for _, outcome := range s.outcomes("next", sent) {
					require.EqualValues(t, 1, outcome.Partition)
				}
				require.Contains(t, first.logged()+second.logged(), "leaves a reaction to others")
			})
		})
	}
}
