package personal

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/quiet"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

// drill operates two services, whose log, tables and keys are on one PostgreSQL server with a standby.
type drill struct {
	t      *testing.T
	random *rand.Rand
	pair   *dbtest.Pair
	base   service.Options

	log, keys, tables    string   // the names of databases
	databases            []string // also those that are no longer used
	secret               string
	fence, highestFence  int
	backup, backupSecret string

	users, staff *service.Service
	stop         func()

	signUps int
	living  []string        // as of the last check
	erased  map[string]bool // also if the log has lost the erasure
}

// The only judge is the log's JSON: whoever has a sign-up there is readable, unless they were erased, and whoever has
// an erasure there is unreadable and has no key.
func TestNobodyIsLostOrRevivedThroughAnyOperations(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	testrun.NeedsBuildTools(t)
	operations := map[string]func(*drill){
		"sign-up": (*drill).signUp, "erasure": (*drill).erase, "deploy": (*drill).deploy, "wrong deploy": (*drill).deployWrongly,
		"rollback": (*drill).rollBack, "rotation": (*drill).rotate, "backup": (*drill).backUp, "restore": (*drill).restore,
		"copy": (*drill).eraseInACopy, "move": (*drill).move, "failover": (*drill).failOver,
	}
	round := append(slices.Sorted(maps.Keys(operations)), "sign-up", "sign-up", "sign-up", "erasure")

	for seed := range testrun.Size[uint64](1, 1, 10) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			d := newDrill(t, seed)
			for range testrun.Size(15, 300, 300) / len(round) {
				for _, i := range d.random.Perm(len(round)) {
					t.Log("step:", round[i])
					operations[round[i]](d)
					d.check()
				}
			}
		})
	}
}

func newDrill(t *testing.T, seed uint64) *drill {
	d := &drill{t: t, random: rand.New(rand.NewPCG(seed, 0)), pair: dbtest.PostgreSQLPair(t), backup: t.TempDir(), erased: map[string]bool{}}
	d.base, _ = newSite(t, "sqlite")
	d.base.Schemes = []waltz.Scheme{pglog.Scheme}
	d.base.Logger = quiet.Logger(d.base.Logger)
	d.secret = d.base.KeysSecret
	d.log = d.newDatabase()
	d.keys = d.log
	d.tables = d.log

	d.start()
	d.signUp()
	d.signUp()
	d.backUp()
	d.check()
	return d
}

func (d *drill) newDatabase() string {
	name := d.pair.CreateDatabase(d.t)
	d.databases = append(d.databases, name)
	return name
}

func (d *drill) options() service.Options {
	o := d.base
	o.Log = withParameter(d.pair.URL(d.log), "partitions=2")
	o.Database = postgres.At(d.pair.URL(d.tables))
	o.KeysDatabase = postgres.At(d.pair.URL(d.keys))
	o.KeysSecret = d.secret
	o.Fence = d.fence
	return o
}

func (d *drill) start() {
	o := d.options()
	users, stopUsers := start(d.t, o, withPauses()...)
	put(d.t, users, paused{"nobody"})

	o.Name = "staff"
	o.Fence = 0
	staff, stopStaff := start(d.t, o, staffEvents(byLeaving().In("users"))...)
	put(d.t, staff, fired{"nobody"})

	d.users = users
	d.staff = staff
	d.stop = func() {
		stopStaff()
		stopUsers()
	}
}

// restart is a rolling deploy, unless the fence moves, which can end the old instances with an error.
func (d *drill) restart() {
	stopOld := d.stop
	if followerOf(d.users).options.Fence != d.fence {
		stopOld()
	}
	d.start()
	stopOld()
}

func (d *drill) signUp() {
	d.signUps++
	join(d.t, d.users, fmt.Sprint("u", d.signUps))
	hire(d.t, d.staff, fmt.Sprint("e", d.signUps))
}

// newUser signs up a user who is certainly alive.
func (d *drill) newUser() (id string, name Text) {
	d.signUps++
	id = fmt.Sprint("u", d.signUps)
	return id, join(d.t, d.users, id)
}

func (d *drill) erase() {
	if len(d.living) == 0 {
		return
	}

	id := d.living[d.random.IntN(len(d.living))]
	d.erased[id] = true
	if id[0] == 'u' {
		put(d.t, d.users, left{id})
	} else {
		put(d.t, d.staff, fired{id})
	}
}

func (d *drill) deploy() {
	d.highestFence++
	d.fence = d.highestFence
	d.restart()
}

func (d *drill) deployWrongly() {
	id, _ := d.newUser()
	put(d.t, d.users, paused{id})

	_, err := service.Open(d.t.Context(), d.options(), withPauses(byPausing())...)
	require.ErrorContains(d.t, err, "would erase")
}

func (d *drill) rollBack() {
	before := d.fence
	d.deploy()
	id, _ := d.newUser()
	d.erased[id] = true
	put(d.t, d.users, left{id})

	runWaltz(d.t, "service", "fence", "users", "--back", "--log", d.pair.URL(d.log), "--db", d.pair.URL(d.tables))
	d.fence = before
	d.restart()
}

func (d *drill) rotate() {
	next := fmt.Sprintf("%064x", d.random.Uint64())
	d.secret = next + "," + d.secret
	d.restart()
	require.NoError(d.t, service.Migrate(d.t.Context(), d.options(), withPauses()...))
	d.signUp()

	d.secret = next
	d.restart()
}

func (d *drill) backUp() {
	runWaltz(d.t, "backup", "run", "--log", d.pair.URL(d.log), "--to", d.backup, "--keys-db", d.pair.URL(d.keys))
	d.backupSecret = d.secret
}

// restore loses the log and the tables, and perhaps the keys.
func (d *drill) restore() {
	d.stop()
	d.log = d.newDatabase()
	d.tables = d.log
	command := []string{"restore", "--from", d.backup, "--until", "complete", "--into", d.pair.URL(d.log)}

	if keysAreLost := d.random.IntN(2) == 0; keysAreLost {
		d.keys = d.log
		d.secret = d.backupSecret
		runWaltz(d.t, append(command, "--keys-db", d.pair.URL(d.keys))...)
	} else {
		runWaltz(d.t, append(command, "--keys-db", "none")...)
		o := d.options()
		require.NoError(d.t, Adopt(d.t.Context(), o, withPauses()...))
		require.NoError(d.t, Adopt(d.t.Context(), staffBeside(d.t, o), staffEvents()...))
	}

	d.deploy() // only the highest fence can apply the events of all releases
	d.backup = d.t.TempDir()
	d.backUp()
}

func (d *drill) move() {
	d.stop()
	old := d.pair.URL(d.log)
	runWaltz(d.t, "log", "seal", "--log", old)
	d.backUp()
	d.log = d.newDatabase()
	command := []string{"restore", "--from", d.backup, "--move-from", old, "--into", d.pair.URL(d.log)}
	if keysMoveToo := d.random.IntN(2) == 0; keysMoveToo {
		d.keys = d.log
		command = append(command, "--keys-db", d.pair.URL(d.keys))
	} else {
		command = append(command, "--keys-db", "none")
	}
	runWaltz(d.t, command...)

	d.start()
	d.backup = d.t.TempDir()
	d.backUp()
}

// eraseInACopy erases somebody in staging or a trial, which still has production's table of keys.
func (d *drill) eraseInACopy() {
	id, name := d.newUser()
	copied := d.newDatabase()
	o := d.options()
	o.Log = d.pair.URL(copied)
	o.Database = newFile(d.t)
	o.Fence = d.highestFence + 1
	if isTrial := d.random.IntN(2) == 0; isTrial {
		runWaltz(d.t, "restore", "--from", d.backup, "--until", "complete", "--into", o.Log, "--keys-db", "none")
	} else {
		require.NoError(d.t, d.pair.Load(copied, d.pair.Dump(d.t, d.log)))
		o.Log = withParameter(o.Log, "environment=staging")

		// The dump lists production's instances. Only their next version takes over without a minute's wait for them.
		o.Version = 2
		o.OwnDatabase = true
	}

	s, stop := start(d.t, o, withPauses()...)
	defer stop()
	put(d.t, s, left{id})
	require.Equal(d.t, "erased", shown(d.t, s, name))
}

// failOver loses a sign-up and an erasure. The instances keep running if their tables are in the log's database.
// Elsewhere, they could still apply a lost event, and would then need a rebuild.
func (d *drill) failOver() {
	d.dropUnusedDatabases()
	d.pair.KillPrimary(d.t, func() {
		d.signUp()
		d.erase()
		if d.tables != d.log {
			d.stop()
		}
	})
	d.pair.NewStandby(d.t)
	if d.tables != d.log {
		d.start()
	}

	for s, e := range map[*service.Service]any{d.users: left{"nobody"}, d.staff: fired{"nobody"}} {
		eventually(d.t, func() bool {
			_, err := s.Decide(d.t.Context(), "", func(d *service.Decision) error { return d.Put(e) })
			return err == nil
		})
	}
}

// dropUnusedDatabases keeps the copy for the next standby small.
func (d *drill) dropUnusedDatabases() {
	db, _, err := service.OpenDB(postgres.At(d.pair.URL(d.log)))
	require.NoError(d.t, err)
	defer db.Close()

	d.databases = slices.DeleteFunc(d.databases, func(name string) bool {
		if slices.Contains([]string{d.log, d.keys, d.tables}, name) {
			return false
		}
		_, err := db.ExecContext(d.t.Context(), "DROP DATABASE "+name+" WITH (FORCE)")
		require.NoError(d.t, err)
		return true
	})
}

func (d *drill) check() {
	names, gone := d.readLog()
	d.living = nil

	for _, s := range []*service.Service{d.users, d.staff} {
		visible := maps.Clone(names)
		maps.DeleteFunc(visible, func(id string, _ Text) bool { return s == d.users && id[0] == 'e' })
		var opened map[Text]string
		var err error
		eventually(d.t, func() bool { // after a failover, each broken connection fails once
			opened, err = Of(s).OpenAll(d.t.Context(), slices.Collect(maps.Values(visible))...)
			return s.CodeOf(err) != service.CodeUnavailable
		})
		require.NoError(d.t, err)

		for _, id := range slices.Sorted(maps.Keys(visible)) {
			if gone[id] {
				require.NotContains(d.t, opened, names[id], id)
			} else if !d.erased[id] {
				require.Equal(d.t, "name of "+id, opened[names[id]])
				d.living = append(d.living, id)
			}
		}
	}

	rows := "''"
	for id := range gone {
		rows += ", 'person." + parse(names[id]).person + "'"
	}
	eventually(d.t, func() bool { return countRows(d.t, d.options(), "content <> 'erased' AND name IN ("+rows+")") == 0 })
}

func (d *drill) readLog() (names map[string]Text, gone map[string]bool) {
	names = map[string]Text{}
	gone = map[string]bool{}
	kinds := Of(d.staff).host.Program.ByHeader

	for p := range waltz.Partition(2) {
		for c, err := range d.users.Log().Read(d.t.Context(), p, 0, math.MaxInt64) {
			require.NoError(d.t, err)
			if kinds[c.Header] == nil {
				continue
			}

			var fields struct{ ID, Name string }
			require.NoError(d.t, json.Unmarshal(c.Data, &fields))
			switch kinds[c.Header].Name {
			case "joined", "hired":
				names[fields.ID] = Text(fields.Name)
			case "left", "fired":
				gone[fields.ID] = true
			}
		}
	}
	return names, gone
}
