package contexts

import (
	"context"
	"flag"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

var (
	seedFlag  = flag.Uint64("seed", 1, "seed of the steps; it also chooses which service uses values, queries or package memory")
	stepsFlag = flag.Int("steps", testrun.Size(0, 100, 300), "least number of steps; each story is played at least once")
	onlyFlag  = flag.String("only", "", "play only the stories whose names match this regular expression")

	programs testrun.Programs
)

const (
	patience = 2 * time.Minute
	tick     = 10 * time.Millisecond
)

func TestMain(m *testing.M) {
	defer programs.Remove()
	m.Run()
}

type drill struct {
	t             *testing.T
	random        *rand.Rand
	waltz, wallet string // the programs
	dir, log      string
	logServer     *process.Child
	client        *waltz.Client // of the log
	sites         [2]*site      // where the two services run
	sink          *sink
	voids         map[position]bool // what the operator has declared void
	callers       *callers
	steps         int // how often everything was checked
	names         int // how many kinds, schemas and users were named
}

func TestTablesAgreeWithTheModelThroughDeploys(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL)
	d := newDrill(t, *seedFlag)

	// Every story has its turn before any is repeated. The services swap their roles from one round to the next.
	all := slices.DeleteFunc(stories(), func(s story) bool { return !regexp.MustCompile(*onlyFlag).MatchString(s.name) })
	require.NotEmpty(t, all, "no story matches -only")
	first := d.random.Perm(len(all))
	var order []int
	for n := 0; d.steps < *stepsFlag || n < len(all); n++ {
		if n%len(all) == 0 {
			order = d.random.Perm(len(all))
		}
		i := order[n%len(all)]
		own := (first[i] + n/len(all)) % 2

		t.Logf("seed %d, step %d, after %d events, on %s: %s", *seedFlag, d.steps+1, len(d.callers.history), d.sites[own].name, all[i].name)
		all[i].play(d, d.sites[own], d.sites[1-own])
		d.check()
	}
}

func newDrill(t *testing.T, seed uint64) *drill {
	d := &drill{t: t, random: rand.New(rand.NewPCG(seed, 0)), dir: t.TempDir(), voids: map[position]bool{}}
	ways := [][2]string{{"memory", "queries"}, {"values", "memory"}, {"queries", "values"}}[seed%3]
	services := []*service{
		{name: "PostgreSQL", server: dbtest.PostgreSQL(t), way: ways[0]},
		{name: "MySQL", server: dbtest.MariaDB(t), way: ways[1]},
	}
	var err error
	d.wallet, err = programs.Path("./internal/test/contexts/wallet") // it starts too often for the race detector
	require.NoError(t, err)
	d.startLog()

	d.callers = newCallers(t, seed)
	for i, s := range services {
		d.sites[i] = d.newSite(s, s.server.NewDatabase(t))
		d.install(d.sites[i], d.callers.used)
		d.start(d.sites[i])
	}
	d.sink = d.newSink()
	d.startSink()
	d.callers.traffic()
	d.check()
	return d
}

// spawn starts a process that ends with the test. If it is still running after a failure, its output is shown.
func (d *drill) spawn(output, program string, args ...string) *process.Child {
	child, err := process.Start(exec.Command(program, args...), process.Options{Log: output, Orphan: syscall.SIGKILL})
	require.NoError(d.t, err)
	d.t.Cleanup(func() {
		if child.Kill() && d.t.Failed() {
			d.t.Logf("%s:\n%s", filepath.Base(output), process.Tail(output, 10))
		}
	})
	return child
}

// patient returns a context for something that must happen, however busy the machine is.
func (d *drill) patient() context.Context {
	ctx, cancel := context.WithTimeout(d.t.Context(), patience)
	d.t.Cleanup(cancel)
	return ctx
}

// run runs a program to its end, and returns its output. It finds waltz in PATH, and the site's database in DB.
// s may be nil.
func (d *drill) run(s *site, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(d.patient(), program, args...)
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(d.waltz)+string(filepath.ListSeparator)+os.Getenv("PATH"), "WHY=drill")
	if s != nil {
		cmd.Env = append(cmd.Env, "DB="+s.db)
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (d *drill) mustRun(s *site, program string, args ...string) string {
	d.t.Helper()
	out, err := d.run(s, program, args...)
	require.NoError(d.t, err, "%s %q\n%s", program, args, out)
	return out
}

func (d *drill) coin() bool { return d.random.IntN(2) == 0 }

func pick[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }
