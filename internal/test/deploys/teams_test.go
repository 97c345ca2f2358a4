package deploys

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/e2e/cluster"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

func TestSeriesOfTeams(t *testing.T) {
	testrun.Long(t)
	count := cmp.Or(*seedCount, testrun.Size[uint64](4, 10, 200))
	for seed := *firstSeed; seed < *firstSeed+count; seed++ {
		log := "memory"
		if seed%20 == 1 { // it takes four times as long
			log = "postgresql"
		}
		systems := []string{"sqlite"}
		if seed%25 == 0 {
			log = "cluster"
			systems = dbtest.Systems()
		}

		t.Run(fmt.Sprintf("seed=%d/%s", seed, log), func(t *testing.T) {
			t.Parallel()
			play := func(t *testing.T) { newBank(t, seed, log, systems...).play(10) }
			if log == "memory" {
				synctest.Test(t, play)
			} else {
				play(t)
			}
		})
	}
}

func (b *bank) found(teams ...*team) {
	for _, who := range teams {
		code := bankSource{Version: 1, Lists: b.lists}
		if who == b.teams[0] {
			code.Confirms = b.confirms
		}
		in, err := b.start(who, code)
		require.NoError(b.t, err)
		who.serve(code, in)
	}
}

func (b *bank) play(steps int) {
	b.lists = b.random.IntN(2) == 0
	b.confirms = declared
	b.found(b.teams[:2]...)
	b.startSink(false)
	b.trade(nil)
	b.audit()

	moves := []func(*team){
		b.stopOrStart, b.rollBack, b.rollBack, b.editFee, b.toggleIndex, b.addSpent, b.addLimits, b.declareAll,
		b.changeStance, b.changeStance, b.changeStance, b.changeStance,
		b.listCommits, b.reserveDeposits, b.addNotes, b.changeBills, b.changeBills, b.mistype,
		b.plantBug, b.plantBug, b.addSite, b.moveEffect, b.moveEffect,
	}
	for range steps {
		if who := b.teams[b.random.IntN(3)]; who.current.Version == 0 {
			b.join(who)
		} else {
			moves[b.random.IntN(len(moves))](who)
		}
		b.trade(nil)
		b.pass(time.Duration(b.random.IntN(12)) * time.Second)
		b.audit()
	}

	b.startAll()
	b.playSites()
	b.requireCompared()
	b.requireConfirmed()
	b.audit()
}

func (b *bank) startAll() {
	for _, who := range b.joined() {
		if who.running == nil {
			b.stopOrStart(who)
		}
	}
}

func (b *bank) joined() []*team {
	return slices.DeleteFunc(slices.Clone(b.teams), func(who *team) bool { return who.current.Version == 0 })
}

func (b *bank) plan(who *team, code bankSource) *service.DeployPlan {
	plan, err := service.Plan(b.t.Context(), b.optionsOf(who, code), b.eventsOf(who, code)...)
	require.NoError(b.t, err)
	return plan
}

func textsAt(plan *service.DeployPlan, level string) (texts string) {
	for _, f := range plan.Findings {
		if f.Level == level {
			texts += f.Text + "\n"
		}
	}
	return texts
}

// deploy deploys a release if its plan allows, and otherwise returns the refusals.
func (b *bank) deploy(who *team, code bankSource) (refusals string) {
	plan := b.plan(who, code)
	if who.missesMerchant(plan.String()) {
		code.MerchantOptional = true
		plan = b.plan(who, code)
	}
	if warnings := textsAt(plan, "warning"); plan.OK() && strings.Contains(warnings, "reads zero") {
		require.True(b.t, who.served[code], "only a build that has served gets a mere warning: %s", warnings)
		return warnings
	}

	refusals = textsAt(plan, "refusal")
	forOthers := slices.ContainsFunc(plan.Findings, func(f service.Finding) bool {
		return f.Level == "refusal" && f.Part == "service" && f.Name != who.name
	})
	b.t.Logf("%s plans %+v: %.200s", who.name, code, cmp.Or(refusals, "OK"))
	if !plan.OK() && !forOthers {
		return refusals
	}

	in, err := b.start(who, code)
	if forOthers {
		require.Error(b.t, err, "the start must refuse what the plan does")
		return refusals
	}
	require.NoError(b.t, err, "the start must accept what the plan does")

	// The other teams go on while both builds run.
	b.trade(who)
	if old := who.running; old != nil && plan.OldInstances.Fate == "continue" {
		require.NoError(b.t, errors.Join(old.CatchUp(b.t.Context()), old.failure()))
	}
	who.serve(code, in)
	return ""
}

// release deploys a release, with new tables if the plan asks for them.
func (b *bank) release(who *team, code bankSource) (refusals string) {
	if refusals = b.deploy(who, code); strings.Contains(refusals, "Options.Version") {
		code.Version = who.versions + 1
		refusals = b.deploy(who, code)
	}
	return refusals
}

func (b *bank) stopOrStart(who *team) {
	b.t.Log(who.name, "stops or starts")
	if who.running != nil {
		who.stop()
		return
	}

	var err error
	who.running, err = b.start(who, who.current)
	require.NoError(b.t, err, "a stopped service must be able to return")
}

func (b *bank) rollBack(who *team) {
	if who.previous.Fence == who.current.Fence {
		b.deploy(who, who.previous)
	}
}

func (b *bank) changeStance(who *team) {
	code := who.current
	to := []stance{declared, declared, ignored, private}[b.random.IntN(4)]
	*[]*stance{&code.Charge, &code.Tip, &code.Merchant}[b.random.IntN(3)] = to

	refusals := b.release(who, code)
	for _, reader := range b.joined() {
		if reader.missesMerchant(refusals) {
			next := reader.current
			next.MerchantOptional = true
			require.Empty(b.t, b.release(reader, next))
			require.False(b.t, reader.missesMerchant(b.release(who, code)))
		}
	}
}

func (who *team) missesMerchant(findings string) bool {
	return strings.Contains(findings, fmt.Sprintf("%q reads zero for the field Merchant", who.name))
}

// declareAll is the remedy for a refused transaction.
func (b *bank) declareAll(*team) {
	for _, who := range b.joined() {
		code := who.current
		code.Charge = declared
		code.Tip = declared
		if who.name == "cards" {
			code.Merchant = private
		}
		require.Empty(b.t, b.release(who, code))
	}
	require.Zero(b.t, b.trade(nil))
}

func (b *bank) join(who *team) {
	right := bankSource{Version: 1, Fee: b.fee, Index: b.teams[0].current.Index, Charge: declared, Tip: declared, Merchant: declared}
	right.NoDeposits = b.teams[0].current.Large
	right.Lists = b.lists || right.NoDeposits
	if b.teams[1].current.Bills > centsOmitted {
		right.Reading = prepared
	}

	code := right
	[]func(){
		func() { code.Charge = absent },
		func() { code.Tip = absent },
		func() { code.Merchant = absent },
		func() { code.Index |= 1 },
		func() { code.Spent = declared },
		func() { code.Limits = declared },
		func() { code.Before, code.Fence = true, 1 },
		func() { code.NoDeposits = false },
	}[b.random.IntN(8)]()

	if b.deploy(who, code) != "" {
		require.Empty(b.t, b.deploy(who, right))
	}
}

func (b *bank) addSpent(who *team) {
	if who.name == "cards" {
		return
	}
	code := who.current
	code.Version = who.versions + 1
	code.Spent = declared
	require.Contains(b.t, b.deploy(who, code), "with a Follow beside")

	code.Spent = private
	require.Empty(b.t, b.deploy(who, code))
}

// addLimits lets all teams deploy a table with the same name, at the same moment.
func (b *bank) addLimits(*team) {
	lacking := slices.DeleteFunc(b.joined(), func(who *team) bool { return who.current.Limits != absent })
	errs := make([]error, len(lacking))
	var deploys sync.WaitGroup
	for i, who := range lacking {
		deploys.Go(func() {
			code := who.current
			code.Limits = declared
			var in *teamInstance
			if in, errs[i] = b.start(who, code); errs[i] == nil {
				who.serve(code, in)
			}
		})
	}
	deploys.Wait()

	for i, who := range lacking {
		if errs[i] != nil {
			require.ErrorContains(b.t, errs[i], "give the new table another name")
			code := who.current
			code.Limits = private
			require.Empty(b.t, b.release(who, code))
		}
	}
}

func (b *bank) editFee(who *team) {
	code := who.current
	code.Fee++
	code.Fence++
	if code.Before = b.random.IntN(2) == 0; !code.Before {
		code.Version = who.versions + 1
	}
	require.Contains(b.t, b.deploy(who, code), "waltz service retire")

	b.inLockstep(who, func(who *team, code *bankSource) {
		code.Fee++
		code.Version = who.versions + 1
	})
	b.fee++
}

func (b *bank) toggleIndex(who *team) {
	code := who.current
	code.Index++
	code.Fence++
	require.Contains(b.t, b.deploy(who, code), "waltz service retire")

	b.inLockstep(who, func(_ *team, code *bankSource) { code.Index++ })
}

// inLockstep is the remedy for a change that all teams must make at once.
func (b *bank) inLockstep(first *team, edit func(*team, *bankSource)) {
	others := slices.DeleteFunc(b.joined(), func(who *team) bool { return who == first })
	for _, who := range others {
		who.stop()
		b.retire(who)
	}

	for _, who := range append([]*team{first}, others...) {
		code := who.current
		edit(who, &code)
		code.Fence++

		if who != first && code.Fee != who.current.Fee {
			_, err := b.start(who, who.current)
			require.ErrorContains(b.t, err, "in different ways", "the old rule must not return")
		}
		b.rejoin(who, code)
	}
}

// rejoin deploys a release of a service that may be retired, so that nobody has waited for it.
func (b *bank) rejoin(who *team, code bankSource) {
	if b.release(who, code) != "" {
		code.Charge, code.Tip, code.Merchant = declared, declared, private
		require.Empty(b.t, b.release(who, code))
	}
}

func TestTeamsWorkWhileTheMetadataIsUnreachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBank(t, 1, "cluster", "sqlite")
		accounts := b.teams[0]
		b.found(b.teams[:2]...)
		b.trade(nil)
		require.Empty(t, b.deploy(accounts, bankSource{Version: 1, Limits: private, Charge: declared}))
		b.cluster.Suffer(cluster.Hanging)

		began := time.Now()
		require.NoError(t, accounts.running.put(t.Context(), withdrawal{movement{Account: b.receipts[0].(deposit).Account}}))
		require.Zero(t, time.Since(began), "a known use asks nobody")
		require.NoError(t, accounts.running.put(t.Context(), limit{1, 1}), "it concerns no other service")
		require.ErrorIs(t, accounts.running.put(t.Context(), fine{1, 1}), waltz.ErrUnavailable)

		b.stopOrStart(accounts)
		b.stopOrStart(accounts)
		require.NoError(t, accounts.running.put(t.Context(), deposit{Account: b.receipts[0].(deposit).Account}))
		require.ErrorIs(t, accounts.running.put(t.Context(), fine{1, 1}), waltz.ErrUnavailable)
		b.audit()
	})
}
