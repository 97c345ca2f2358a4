package deploys

import (
	"testing"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

func (w *world) status() *statustest.Status {
	return statustest.New(w.t, &programs, "--log", "waltz://"+w.log.node.Addr().String(), "--db", w.database.address)
}

// The events of TestEventsUnderLoad leave dead letters and wrong clocks behind, so this test has a world of its own.
func TestTheStatusTellsDeploysFromFaults(t *testing.T) {
	testrun.Long(t)
	cheapest := []string{"sqlite"}
	for _, system := range testrun.Size(cheapest, cheapest, dbtest.Systems()) {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, system, *firstSeed)
			status := w.status()
			w.start(w.current, 0)
			w.start(w.current, 1)
			w.callers.start()
			defer w.callers.stop()
			status.StaysGreen(func() {
				next := w.current
				next.columns++
				w.roll(next)
				w.correctWithinVersion()
				w.correctInNewVersion()
			})

			w.writeMisnamed()
			status.Turns(runbook.DeadLetters, "dead letter")
			w.discardAll(w.anyInstance())
			status.TurnsGreen()

			w.callers.stop()
			for _, i := range w.instances() {
				w.stop(i)
			}
			status.Turns(runbook.ServiceDown, serviceName)
			w.start(w.current, 0)
			status.TurnsGreen()
		})
	}
}
