package deploys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/test/e2e/cluster"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// bank is a log with three teams, and their callers' receipts.
type bank struct {
	t        *testing.T
	random   *rand.Rand
	options  service.Options
	cluster  *cluster.Cluster // nil for the other kinds of log
	teams    []*team
	sink     *billSink     // nil outside of a series
	log      *waltz.Client // see client
	lists    bool          // the founders have Commits
	confirms stance        // of the first founder
	virtual  bool          // the clock is, and the log is in memory

	fee       int64 // on which all teams have agreed
	receipts  []any
	bugs      int64
	confirmed sync.Map // the deposits, by the keys of their effects
}

type team struct {
	name              string
	database, second  *database  // the second may be nil
	current, previous bankSource // zero until it has joined
	versions          int        // that it has used
	served            map[bankSource]bool
	running           *teamInstance
}

type teamInstance struct {
	*service.Service
	stop  func()
	ended chan struct{}
	err   error
	twin  *teamInstance // on the second database, or nil
}

func newBank(t *testing.T, seed uint64, log string, systems ...string) *bank {
	b := &bank{t: t, random: rand.New(rand.NewPCG(seed, 4))}
	b.options = service.Options{Logger: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError}))}

	switch log {
	case "memory":
		b.virtual = true
		b.options.Log = waltztest.Address
		b.options.Schemes = []waltz.Scheme{waltztest.New(t, 2).Scheme()}
	case "cluster":
		b.cluster = cluster.New(t, cluster.Options{Partitions: 2, Storage: cluster.Small})
		b.cluster.StartServer()
		b.options.Log = "test://"
		b.options.Schemes = []waltz.Scheme{b.cluster.Scheme()}
	default:
		b.options.Log = servers.PostgreSQL(t).NewDatabase(t)
		b.options.Schemes = []waltz.Scheme{pglog.NewScheme(pglog.Options{Logger: b.options.Logger})}
	}

	for i, name := range []string{"accounts", "cards", "risk"} {
		b.teams = append(b.teams, &team{name: name, database: newDatabase(t, systems[i%len(systems)]), versions: 1, served: map[bankSource]bool{}})
	}
	return b
}

func (b *bank) optionsOf(who *team, code bankSource) service.Options {
	o := b.options
	o.Name = who.name
	o.Site = "a"
	o.Database = who.database.Database
	o.Version = code.Version
	o.Fence = code.Fence
	return o
}

// start returns an instance that is ready, or why it has ended.
func (b *bank) start(who *team, code bankSource) (*teamInstance, error) {
	o := b.optionsOf(who, code)
	in, err := b.launch(o, b.eventsOf(who, code))
	if err != nil {
		return nil, err
	}
	if who.second != nil {
		o.Site = "b"
		o.Database = who.second.Database
		in.twin, err = b.launch(o, b.eventsOf(who, code))
	}

	for one := in; one != nil && err == nil; one = one.twin {
		await(b.t, who.name+" is ready", func() error {
			if parallel.Closed(one.ended) {
				return nil
			}
			return one.Check(b.t.Context())
		})
		err = one.failure()
	}
	if err != nil {
		in.stopAll()
	}
	return in, err
}

func (in *teamInstance) stopAll() {
	for one := in; one != nil; one = one.twin {
		one.stop()
	}
}

func (b *bank) launch(o service.Options, events []service.Event) (*teamInstance, error) {
	opened, err := service.Open(b.t.Context(), o, events...)
	if err != nil {
		return nil, err
	}

	in := &teamInstance{Service: opened, ended: make(chan struct{})}
	in.stop = parallel.Start(b.t.Context(), func(ctx context.Context) {
		defer close(in.ended)
		in.err = in.Run(ctx)
	})
	b.t.Cleanup(in.stop)
	return in, nil
}

func (in *teamInstance) failure() error {
	if parallel.Closed(in.ended) {
		return fmt.Errorf("the instance has ended: %w", in.err)
	}
	return nil
}

func (in *teamInstance) put(ctx context.Context, value any) error {
	ctx, cancel := context.WithTimeout(ctx, waitMax)
	defer cancel()
	_, err := in.Decide(ctx, "", func(d *service.Decision) error { return d.Put(value) })
	return err
}

func (who *team) stop() {
	if who.running != nil {
		who.running.stopAll()
		who.running = nil
	}
}

func (who *team) serve(code bankSource, in *teamInstance) {
	who.stop()
	who.running = in
	who.previous = cmp.Or(who.current, code)
	who.current = code
	who.served[code] = true
	who.versions = max(who.versions, code.Version)
}

// trade lets all running teams but one append their transactions, and returns how many were refused.
func (b *bank) trade(except *team) (refused int) {
	for _, who := range b.teams {
		if who.running == nil || who == except {
			continue
		}

		usual, optional := who.current.transactions(who.name, movement{b.random.Int64N(4), 1 + b.random.Int64N(100)})
		for i, value := range slices.Concat(usual, optional) {
			in := who.running
			if i%2 == 1 {
				in = cmp.Or(in.twin, in)
			}
			err := in.put(b.t.Context(), value)
			if i >= len(usual) && errors.Is(err, service.ErrIncompatible) {
				refused++
				continue
			}
			require.NoError(b.t, err, "%s puts %#v", who.name, value)
			b.receipts = append(b.receipts, value)
		}
	}
	return refused
}

// audit compares the tables of the running teams with the receipts, by plain SQL.
func (b *bank) audit() {
	balances := map[int64]int64{}
	owed := map[int64]int64{}
	visits := map[int64]int64{}
	for _, receipt := range b.receipts {
		switch r := receipt.(type) {
		case payable:
			owed[r.due().Account] += r.due().Cents
		case visit:
			visits[r.Account]++
		case deposit:
			balances[r.Account] += r.Cents
		case fine:
			balances[r.Account] -= r.Cents
		case withdrawal:
			balances[r.Account] -= r.Cents
		case withdrawalWithTip:
			balances[r.Account] -= r.Cents + r.Tip
		case cardUse:
			balances[r.Account] -= r.Cents + b.fee
		case cardUseAtMerchant:
			balances[r.Account] -= r.Cents + b.fee
		}
	}
	if b.sink != nil {
		require.Empty(b.t, b.status().Differences, "a false alarm")
		require.ElementsMatch(b.t, rowsWith("balance", owed), b.sinkRows(), "the sink")
	}

	for _, who := range b.teams {
		if who.running == nil {
			continue
		}
		require.NoError(b.t, errors.Join(who.running.CatchUp(b.t.Context()), who.running.failure()), who.name)
		tables := who.database.dump(who.current.Version, "accounts", "profiles", "waltz_dead_letters")
		require.Empty(b.t, tables["waltz_dead_letters"], who.name)
		require.ElementsMatch(b.t, rowsWith("balance", balances), tables["accounts"], who.name)
		if twin := who.running.twin; twin != nil {
			require.NoError(b.t, errors.Join(twin.CatchUp(b.t.Context()), twin.failure()), who.name)
			require.ElementsMatch(b.t, tables["accounts"], who.second.dump(who.current.Version, "accounts")["accounts"], who.name)
		}

		for _, r := range tables["profiles"] {
			delete(r, "note")
		}
		require.ElementsMatch(b.t, rowsWith("visits", visits), tables["profiles"], who.name)
		if who.name != "cards" {
			require.ElementsMatch(b.t, rowsWith("balance", owed), who.database.dump(who.current.Version, "owed")["owed"], who.name)
		}
	}
}

func rowsWith(column string, values map[int64]int64) (all []row) {
	for id, value := range values {
		all = append(all, row{"id": fmt.Sprint(id), column: fmt.Sprint(value)})
	}
	return all
}

// client returns the connection of the operator and the sink.
func (b *bank) client() *waltz.Client {
	if b.log == nil {
		schemes := b.options.Schemes
		if b.cluster == nil && !b.virtual {
			schemes = []waltz.Scheme{pglog.NewScheme(pglog.Options{Spare: true, Logger: b.options.Logger})}
		}

		var err error
		b.log, err = waltz.Dial(b.t.Context(), b.options.Log, waltz.Options{Schemes: schemes, Logger: b.options.Logger})
		require.NoError(b.t, err)
		b.t.Cleanup(func() { b.log.Close() })
	}
	return b.log
}

func (b *bank) retire(who *team) {
	b.t.Log(who.name, "is retired")
	_, err := contract.Update(b.t.Context(), b.client(), func(c *contract.Catalog) error {
		c.Retire(who.name)
		return nil
	})
	require.NoError(b.t, err)
}
