package failover

import (
	"cmp"
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/tcplink"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

var forwardingFlag = flag.Int("forwarding-rounds", 0, "run the whole forwarding drill, with each fault so many times")

func TestForwardedRequestsAreLinearizable(t *testing.T) {
	testrun.Long(t)
	rounds := cmp.Or(*forwardingFlag, testrun.Size(0, 1, 10))
	if rounds == 0 {
		t.Parallel()
		d := newTellerDrill(t)
		d.harmInstance(t, instanceFault{killed, true})
		d.cutConnections(t)
		d.loseAnswers(t)
		d.check(t)
		return
	}

	d := newTellerDrill(t)
	for range rounds {
		for _, h := range []harm{killed, frozen, stopped} {
			d.harmInstance(t, instanceFault{h, true})
			d.harmInstance(t, instanceFault{h, false})
		}
		d.loseAnswers(t)
		d.blockPorts(t)
		d.cutConnections(t)
		d.promote(t, dies, unharmed)
		d.promote(t, hangs, unharmed)
		d.promote(t, hangs, killed)
		d.promote(t, dies, frozen)
	}
	d.whileForwarding(t, "rolling restart", func(*program) { d.restartAll(t) })
	d.check(t)
}

func (d *tellerDrill) harmInstance(t *testing.T, f instanceFault) {
	d.whileForwarding(t, f.String(), func(victim *program) {
		if !f.owner {
			victim = d.except(victim)[d.rng.IntN(2)]
		}
		f.harm.begin(t, victim)
		d.awaitCommits(t, d.except(victim))
		d.awaitStatus(t, "2 servers", 1) // its leases have ended
		f.harm.end(t, victim)
	})
}

func (d *tellerDrill) setFirewalls(trouble tcplink.Trouble) {
	trouble.Delay = linkDelay
	for _, firewall := range d.firewalls {
		firewall.Set(trouble)
	}
}

// loseAnswers lets the owner commit requests of which their instances hear nothing.
func (d *tellerDrill) loseAnswers(t *testing.T) {
	d.whileForwarding(t, "answers dropped", func(*program) {
		d.setFirewalls(tcplink.Trouble{Deaf: true})
		d.awaitCommits(t, d.all)
		d.awaitStatus(t, ": relay", 2)
		d.setFirewalls(tcplink.Trouble{})
	})
}

func (d *tellerDrill) blockPorts(t *testing.T) {
	d.whileForwarding(t, "ports blocked", func(*program) {
		d.awaitStatus(t, ": direct", 3)
		d.setFirewalls(tcplink.Trouble{Mute: true, Deaf: true})
		d.awaitCommits(t, d.all)
		d.awaitStatus(t, "so it uses the slower relay", 1)

		d.setFirewalls(tcplink.Trouble{})
		d.awaitStatus(t, ": direct", 3)
	})
}

// cutConnections makes instances give up answers at once, while the owner is still deciding.
func (d *tellerDrill) cutConnections(t *testing.T) {
	d.underLoad(t, "connections cut", func() {
		for range 5 {
			d.firewalls[d.awaitForwarding(t)].Cut()
		}
	})
}

// promote promotes a synchronous standby while a commit waits for it. The old primary must stop, or it may give stale reads.
func (d *tellerDrill) promote(t *testing.T, old fate, across harm) {
	if d.pair.Standby() == nil {
		d.pair.NewStandby(t)
	}
	d.pair.ReplicateSynchronously(t)

	d.whileForwarding(t, "promotion, old primary "+string(old)+", owner "+string(across), func(owner *program) {
		d.pair.StopReplication(t)
		d.pair.AwaitHangingCommit(t, d.database)
		across.begin(t, owner)
		switch old {
		case dies:
			require.NoError(t, d.pair.Primary().Kill())
		case hangs:
			require.NoError(t, d.pair.Primary().Pause())
		}

		d.pair.Promote(t)
		d.pair.MoveAddress(t)
		d.awaitCommits(t, d.except(owner))
		across.end(t, owner)
	})
}

// restartAll restarts one instance after another, as a deploy does.
func (d *tellerDrill) restartAll(t *testing.T) {
	for _, i := range d.rng.Perm(len(d.all)) {
		p := d.all[i]
		d.awaitCommits(t, d.all)
		stopped.begin(t, p)
		stopped.end(t, p)
	}
}
