package failover

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

// fault harms a drill, and checks what follows.
type fault struct {
	name string
	run  func(*testing.T, *drill)
}

// promotion surely loses commits of the bank and of the sink, while both wait for a COMMIT.
func promotion() fault {
	return fault{"promotion", func(t *testing.T, d *drill) {
		d.pair.KillPrimaryInCommit(t, func() { d.work(t) })
		require.NoError(t, d.verdict(t))
	}}
}

func switchover() fault {
	return fault{"switchover", func(t *testing.T, d *drill) {
		d.pair.SwitchOver(t, func() { d.status(t).Turns(runbook.Database, "read-only") })
		require.NoError(t, d.verdict(t))
	}}
}

// lasting is a failover whose special state lasts for a random time.
func lasting(f dbtest.Fault) fault {
	return fault{f.Name, func(t *testing.T, d *drill) {
		f.Inject(d.pair, t, func() { wait(t.Context(), 500*time.Millisecond+rand.N(3*time.Second)) })
		require.NoError(t, d.verdict(t))
	}}
}

// lostDeploy promotes a standby that lacks the last deploy. Each instance may end once, with that reason.
func lostDeploy(adds string) fault {
	return fault{"lost deploy", func(t *testing.T, d *drill) {
		d.pair.KillPrimary(t, func() {
			d.fleet.deploy(t, adds)
			d.judge.hasNotes = adds == addsTable
			d.work(t)
		})
		restarted := map[string]bool{}
		for {
			err := d.verdict(t)
			ended := d.fleet.ended()
			if len(ended) == 0 {
				require.NoError(t, err)
				return
			}
			for _, p := range ended {
				reason := process.Tail(p.output, 1)
				t.Logf("%s has ended: %s", p.name, reason)
				require.Regexp(t, "the database was (replaced|restored): .*start", reason)
				require.False(t, restarted[p.name], "a restart has not repaired %s", p.name)
				restarted[p.name] = true
				p.start(t)
				p.awaitReady(t)
			}
		}
	}}
}

// loadedDump loads older dumps under the running processes. If the operator is told of a problem, by
// the load or by a process that ends, the drill follows the remedy. Otherwise all must be right.
func loadedDump() fault {
	return fault{"dump", func(t *testing.T, d *drill) {
		dumps := map[string][]byte{}
		for _, database := range d.databases {
			dumps[database] = d.pair.Dump(t, database)
		}
		loadAll := func() (err error) {
			for database, dump := range dumps {
				err = errors.Join(err, d.pair.Load(database, dump))
			}
			return err
		}
		d.work(t)
		loadErr := loadAll()
		err := d.verdict(t)
		ended := d.fleet.ended()
		if loadErr == nil && len(ended) == 0 {
			require.NoError(t, err)
			return
		}
		t.Logf("%d processes have ended; error of the load: %v", len(ended), loadErr)
		for _, p := range ended {
			require.Contains(t, process.Tail(p.output, 5), "load the dump again", "%s has ended without the remedy", p.name)
		}
		d.stopLoad()
		for _, p := range d.fleet.all() {
			p.stop(t)
		}
		for _, database := range d.databases {
			d.pair.Empty(t, database)
		}
		require.NoError(t, loadAll())

		// A service can't notice a dump before it reaches Waltz's tables, and the manual says so.
		replay := d.judge.replay
		require.NoError(t, replay.catchUp(t.Context()))
		t.Logf("%d decisions during the load were wrong", len(replay.broken))
		replay.broken = nil

		d.fleet.startEnded(t)
		require.NoError(t, d.verdict(t))
	}}
}
