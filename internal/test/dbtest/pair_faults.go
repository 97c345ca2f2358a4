package dbtest

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Fault is a way in which a [Pair] fails over.
type Fault struct {
	Name string

	// Inject returns when the address leads to a server that takes writes. It calls meanwhile once,
	// in the state that is special to the fault, so that the test can let its clients work there.
	// Call [Pair.NewStandby] before the next fault.
	Inject func(p *Pair, t testing.TB, meanwhile func())
}

// Faults returns all failovers. For a dump that is loaded under running clients, see [Pair.Load].
func Faults() []Fault {
	return []Fault{
		{"kill", (*Pair).KillPrimary},
		{"kill in commit", (*Pair).KillPrimaryInCommit},
		{"crash", (*Pair).CrashPrimary},
		{"split brain", (*Pair).SplitBrain},
		{"switchover", (*Pair).SwitchOver},
		{"back read-only", (*Pair).ComeBackReadOnly},
		{"stays writable", (*Pair).LeaveWritable},
		{"hang", (*Pair).HangPrimary},
	}
}

// KillPrimary kills the primary, and promotes a standby that lacks what was committed meanwhile.
// That may be a deploy.
func (p *Pair) KillPrimary(t testing.TB, meanwhile func()) {
	t.Helper()
	p.StopReplication(t)
	meanwhile()
	require.NoError(t, p.primary.Kill())
	p.Promote(t)
	p.MoveAddress(t)
}

// KillPrimaryInCommit is like KillPrimary, but the primary dies while a COMMIT is waiting in each
// database of CreateDatabase. So clients must keep writing to all of them.
func (p *Pair) KillPrimaryInCommit(t testing.TB, meanwhile func()) {
	t.Helper()
	p.KillPrimary(t, func() {
		meanwhile()
		p.HangCommits(t)
		for _, database := range p.databases {
			p.AwaitHangingCommit(t, database)
		}
	})
}

// CrashPrimary kills the primary and starts it again. Meanwhile, before the kill, it acknowledges
// commits before they are written, so it may lose the last ones.
func (p *Pair) CrashPrimary(t testing.TB, meanwhile func()) {
	t.Helper()
	require.NoError(t, p.engine.syncCommits(p.primary, false))
	meanwhile()
	require.NoError(t, p.primary.Kill())
	require.NoError(t, p.primary.Start())
	require.NoError(t, p.engine.syncCommits(p.primary, true))
}

// SplitBrain promotes the standby and cuts all connections. Meanwhile, new connections go to both
// primaries in turn. Then the old primary is killed.
func (p *Pair) SplitBrain(t testing.TB, meanwhile func()) {
	t.Helper()
	p.StopReplication(t)
	old := p.Promote(t)
	p.address.MoveTo(old.Addr(), p.primary.Addr())
	p.address.Cut()
	meanwhile()
	p.MoveAddress(t)
	require.NoError(t, old.Kill())
}

// SwitchOver is a planned failover that loses nothing. The old primary becomes read-only, and keeps
// its connections. Meanwhile, no server takes writes.
func (p *Pair) SwitchOver(t testing.TB, meanwhile func()) {
	t.Helper()
	p.Demote(t)
	meanwhile()
	p.CatchUp(t)
	p.Promote(t)
	p.MoveAddress(t)
}

// ComeBackReadOnly kills the primary, promotes the standby, and starts the old primary read-only.
// Meanwhile, the address still leads to the old primary, which keeps those connections afterwards.
func (p *Pair) ComeBackReadOnly(t testing.TB, meanwhile func()) {
	t.Helper()
	p.StopReplication(t)
	require.NoError(t, p.primary.Kill())
	old := p.Promote(t)
	require.NoError(t, p.engine.startReadOnly(old))
	meanwhile()
	p.MoveAddress(t)
}

// LeaveWritable promotes a standby that lacks what was committed meanwhile. The old primary keeps
// its connections, and still takes their writes.
func (p *Pair) LeaveWritable(t testing.TB, meanwhile func()) {
	t.Helper()
	p.StopReplication(t)
	meanwhile()
	p.Promote(t)
	p.MoveAddress(t)
}

// HangPrimary pauses the primary, and promotes a standby that lacks what was committed meanwhile.
// The old primary's connections stay open, and TCP still acknowledges what is sent on them.
func (p *Pair) HangPrimary(t testing.TB, meanwhile func()) {
	t.Helper()
	p.LeaveWritable(t, func() {
		meanwhile()
		require.NoError(t, p.primary.Pause())
	})
}
