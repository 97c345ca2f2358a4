package service_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// A database with all partitions has listed the row before the split.
func TestARowOfAFanOutFromAnotherSetIsDeadLettered(t *testing.T) {
	testrun.Long(t)
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 2).clocked().leased(time.Second)
		var c club
		whole := s.with(func(o *service.Options) { o.HoldReactions = true }).start(c.events()...)
		whole.put(clubJoined{1, 1}, clubMet{s.apart("club")})
		require.NoError(t, whole.stop())
		home := s.log.Client().PartitionFor("club")
		of := &reaction.FanOut{Key: "k"}
		for _, tx := range s.log.All(1 - home) {
			if tx.Header == waltz.NewKind[any]("met").Header {
				of.Position = reaction.Position{Partition: tx.Partition, ID: tx.ID}
				of.Stamp = tx.Stamp
			}
		}
		lane := reaction.Lane{Service: "test", Reaction: "greet", Partition: home}
		due := &reaction.Due{Row: "1", FanOut: of}
		s.record(home, lane.FanOutKey(due), &reaction.Record{Step: reaction.BecameDue, Service: lane.Service, Reaction: lane.Reaction, Due: due})

		s.emptied().only(home).start(c.events()...)
		s.awaitKeys("waltz.aside:", 1)
		s.ask(reaction.Discard, "greet")
		s.awaitKeys("waltz.aside:", 2) // the task is kept, because it may not have run
		require.Empty(t, s.logged("waltz.done:test:greet"))
	})
}
