package deploys

import (
	"errors"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/sqldb"
)

// playSites lets one team, in the state that the series has left, have the ordinary mishaps of a deploy.
func (b *bank) playSites() {
	who := b.joined()[b.random.IntN(len(b.joined()))]
	moves := []func(*team){b.addRecent, b.crashSuccessor, b.forgetCommit, b.discardInOneSite}
	for _, i := range b.random.Perm(len(moves)) {
		b.trade(nil)
		moves[i](who)
		b.audit()
	}
}

type (
	ping    struct{ Account int64 }
	counter struct{ Pings int64 }
)

// recentEvents returns a kind that only one team has, and the table that it may gain.
func (s bankSource) recentEvents(team string) []service.Event {
	recent := service.NewTable[int64, counter](team + "_recent")
	counting := service.Apply(team+"_pinged", func(w *service.Writes, p ping) {
		recent.Upsert(w, p.Account, func(c *counter) { c.Pings++ })
	}, recent)

	return map[stance][]service.Event{
		private:  {service.Apply(team+"_pinged", func(*service.Writes, ping) {})},
		declared: {counting},
		ignored:  {counting.FromNowOn()},
	}[s.Recent]
}

// ping commits a team's own kind, and waits for each of its databases.
func (b *bank) ping(who *team) {
	require.NoError(b.t, who.running.put(b.t.Context(), ping{}))
	b.audit()
}

func (b *bank) requirePings(who *team, in *database, want string) {
	table := who.name + "_recent"
	require.Equal(b.t, []row{{"id": "0", "pings": want}}, in.dump(who.current.Version, table)[table])
}

// addRecent adds a table for an old kind, with FromNowOn if the plan allows that.
func (b *bank) addRecent(who *team) {
	code := who.current
	code.Recent = private
	require.Empty(b.t, b.deploy(who, code))
	b.ping(who)

	code.Recent = ignored
	if who.second == nil {
		require.Empty(b.t, b.deploy(who, code))
		b.ping(who)
		b.requirePings(who, who.database, "1")
		return
	}

	require.Contains(b.t, b.deploy(who, code), "deploy that in every site")
	b.rebuildRecent(who)
	b.ping(who)
	b.requirePings(who, who.database, "2")
	b.requirePings(who, who.second, "2")
}

// rebuildRecent is the remedy for FromNowOn with several sites.
func (b *bank) rebuildRecent(who *team) {
	code := who.current
	code.Recent = declared
	code.Version = who.versions + 1
	require.Empty(b.t, b.deploy(who, code))
}

// needSite gives a team its second database, and follows the advice of that database's plan.
func (b *bank) needSite(who *team) {
	if who.second == nil && who.current.Recent == ignored {
		o := b.optionsOf(who, who.current)
		o.Site = "b"
		o.Database = newDatabase(b.t, "sqlite").Database
		plan, err := service.Plan(b.t.Context(), o, b.eventsOf(who, who.current)...)
		require.NoError(b.t, err)
		require.Contains(b.t, textsAt(plan, "warning"), "remove FromNowOn, and raise Options.Version")
		b.rebuildRecent(who)
	}
	b.addSite(who)
}

// forgetCommit plans a release whose Commits lacks a kind that each team commits.
func (b *bank) forgetCommit(who *team) {
	code := who.current
	code.Lists = true
	require.NotContains(b.t, textsAt(b.plan(who, code), "warning"), "Commits lacks")

	code.Forgets = true
	require.Contains(b.t, textsAt(b.plan(who, code), "warning"), `committing the kind "withdrawn"`)
}

// crashSuccessor starts a release with a new kind in both sites. It crashes in the second, and is then withdrawn.
func (b *bank) crashSuccessor(who *team) {
	if !b.virtual {
		return
	}
	b.needSite(who)

	type probe struct{}
	events := append(b.eventsOf(who, who.current), service.Apply("probed", func(*service.Writes, probe) {}))
	if who.current.Lists {
		events = append(events, service.Commits("probed"))
	}
	o := b.optionsOf(who, who.current)
	canary, err := b.launch(o, events)
	require.NoError(b.t, err)
	o.Site = "b"
	o.Database = who.second.Database
	crashed, err := b.launch(o, events)
	require.NoError(b.t, err)
	b.pass(5 * time.Second)
	require.NoError(b.t, errors.Join(canary.Check(b.t.Context()), crashed.Check(b.t.Context())))

	b.kill(who, crashed)
	b.pass(time.Duration(b.random.IntN(30)) * time.Second)
	require.ErrorIs(b.t, canary.put(b.t.Context(), probe{}), service.ErrIncompatible)

	canary.stop()
	b.pass(time.Minute)
}

// kill stops an instance, and puts its entry back into the catalog.
func (b *bank) kill(who *team, in *teamInstance) {
	before, err := contract.Load(b.t.Context(), b.client())
	require.NoError(b.t, err)
	in.stop()

	_, err = contract.Update(b.t.Context(), b.client(), func(c *contract.Catalog) error {
		was := before.Service(who.name)
		for _, build := range was.Builds {
			for instance := range build.Instances {
				if c.Service(who.name).DatabaseOf(instance) == nil {
					c.SignOn(build, instance, time.Now())
					c.Attend(contract.Resident{Build: build, In: was.DatabaseOf(instance)}, instance)
				}
			}
		}
		return nil
	})
	require.NoError(b.t, err)
}

// discardInOneSite lets a constraint give the second site a dead letter, discards it there, and rebuilds that site.
func (b *bank) discardInOneSite(who *team) {
	if !b.virtual {
		return
	}
	b.needSite(who)
	b.pass(contract.RenewEvery + contract.WindowLength)

	ctx := b.t.Context()
	address := who.second.addressOf(who.current.Version)
	const constraint = `CREATE TRIGGER strict BEFORE INSERT ON accounts WHEN new.id = 99 BEGIN SELECT RAISE(ABORT, 'no'); END`
	require.NoError(b.t, sqldb.Exec(ctx, address, constraint))

	refused := withdrawal{movement{Account: 99, Cents: 1}}
	var event any = refused
	if who.current.Tip.has() {
		event = withdrawalWithTip{movement: refused.movement}
	}
	result, err := who.running.Decide(ctx, "", func(d *service.Decision) error { return d.Put(event) })
	require.NoError(b.t, err)
	b.receipts = append(b.receipts, event)
	b.pass(contract.RenewEvery)

	letters, err := sqldb.OpenLetters(ctx, address)
	require.NoError(b.t, err)
	rows, err := letters.Rows(ctx, who.name)
	require.NoError(b.t, err)
	found, err := letters.Discard(ctx, rows[result.Partition].Ref, result.ID, "bad data", "the operator")
	require.NoError(b.t, errors.Join(err, letters.Close()))
	require.True(b.t, found)
	b.pass(2 * contract.RenewEvery)
	require.NotEmpty(b.t, b.status().Differences, "the discard must be reported")

	who.stop()
	who.second = newDatabase(b.t, "sqlite")
	b.stopOrStart(who)
	b.pass(2 * contract.RenewEvery)
}
