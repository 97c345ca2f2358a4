package contexts

import (
	"database/sql"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/statustest"
)

// level says how much a release knows of a kind.
type level int

const (
	ignored level = iota - 1
	unknown
	plain   // it has a handler
	withFee // the handler knows the field fee
	late    // the handler is declared with FromNowOn
)

// release has the levels of kinds, by their names. It never changes.
type release map[string]level

func (r release) with(kind string, l level) release {
	next := maps.Clone(r)
	next[kind] = l
	return next
}

type service struct {
	name   string
	server *dbtest.Server
	way    string // on which it decides
}

// site is a service on one schema or database. A rebuild makes a new one.
type site struct {
	*service
	db        string
	pool      *sql.DB
	status    *statustest.Status
	release   release // that was deployed last
	instances [2]*instance
	model     *model
}

type instance struct {
	*process.Child
	url, output string
	release     release
	requests    chan struct{} // has a token for each request in flight
	doomed      atomic.Bool   // it is killed or stops, so its requests may fail
	retired     bool
}

func (d *drill) newSite(s *service, db string) *site {
	open := mysql.OpenDB
	if postgres.IsURL(db) {
		open = postgres.OpenDB
	}
	pool, err := open(db)
	require.NoError(d.t, err)
	pool.SetConnMaxIdleTime(10 * time.Second) // otherwise abandoned sites would use up the server's connections
	d.t.Cleanup(func() { _ = pool.Close() })
	return &site{service: s, db: db, pool: pool, model: newModel(), status: statustest.New(d.t, &programs, "--log", d.log, "--db", db)}
}

// current returns the site at which a service runs now.
func (d *drill) current(s *site) *site {
	return d.sites[slices.IndexFunc(d.sites[:], func(o *site) bool { return o.service == s.service })]
}

// switchTo makes a site the one at which its service runs.
func (d *drill) switchTo(s *site) { d.sites[slices.Index(d.sites[:], d.current(s))] = s }

// install makes a release the one that a site starts, and runs its migrations if it has new ones.
func (d *drill) install(s *site, r release) {
	hasFees := func(r release) bool { return slices.Contains(slices.Collect(maps.Values(r)), withFee) }
	if s.release == nil || hasFees(r) && !hasFees(s.release) {
		d.mustRun(s, d.wallet, d.flags(s, r, "-migrate")...)
	}
	s.release = r
}

// flags returns the arguments with which the program is a release at a site.
func (d *drill) flags(s *site, r release, more ...string) []string {
	args := []string{"-log", d.log, "-db", s.db, "-way", s.way, "-ignore", supportPrefix + "*", "-batch-bytes", fmt.Sprint(batchBytes)}
	for kind, l := range r {
		for _, name := range map[level][]string{ignored: {"-ignore"}, plain: {"-kinds"}, withFee: {"-kinds", "-fees"}, late: {"-kinds", "-from-now-on"}}[l] {
			args = append(args, name, kind)
		}
	}
	return append(args, more...)
}

// launch starts an instance of the site's release.
func (d *drill) launch(s *site) *instance {
	address := dbtest.FreeAddress(d.t)
	in := &instance{url: "http://" + address, release: s.release, requests: make(chan struct{}, inFlightMax)}
	in.output = filepath.Join(d.dir, d.name(s.name))
	in.Child = d.spawn(in.output, d.wallet, d.flags(s, s.release, "-listen", address)...)
	return in
}

// admit gives requests to an instance as soon as it is ready.
func (d *drill) admit(in *instance) {
	poll.Eventually(d.t, func() bool {
		status, _ := call(d.t.Context(), http.MethodGet, in.url+"/readyz", nil)
		return status == http.StatusOK || !in.Alive()
	}, patience, tick, "%s is not ready", in.output)
	require.True(d.t, in.Alive(), process.Tail(in.output, 10))
	d.callers.add(in)
	d.callers.round()
}

// start starts the instances of a site that don't run.
func (d *drill) start(s *site) {
	var started []*instance
	for i, in := range s.instances {
		if in == nil || !in.Alive() {
			s.instances[i] = d.launch(s)
			started = append(started, s.instances[i])
		}
	}
	for _, in := range started {
		d.admit(in)
	}
}

// retire ends instances as a load balancer and a deploy would.
func (d *drill) retire(all ...*instance) {
	for _, in := range all {
		d.callers.remove(in)
		poll.Eventually(d.t, func() bool { return len(in.requests) == 0 }, patience, tick)
		require.NoError(d.t, in.Signal(syscall.SIGTERM), process.Tail(in.output, 10))
		require.NoError(d.t, d.awaitEnd(in), process.Tail(in.output, 10))
		in.retired = true
	}
}

// stop retires the instances of a site that still run.
func (d *drill) stop(s *site) {
	for _, in := range s.instances {
		if !in.retired {
			d.retire(in)
		}
	}
}

func (d *drill) awaitEnd(in *instance) error {
	err := in.Wait(d.patient())
	require.False(d.t, in.Alive(), "%s does not end", in.output)
	d.callers.remove(in)
	return err
}

// replace deploys a release to one instance, under load. The old process ends when the new one is ready.
func (d *drill) replace(s *site, i int, r release) {
	d.callers.start()
	d.install(s, r)
	old := s.instances[i]
	s.instances[i] = d.launch(s)
	d.callers.round()
	d.admit(s.instances[i])
	d.retire(old)
}

// deploy is a rolling deploy, or a rollback.
func (d *drill) deploy(s *site, r release) {
	d.replace(s, 0, r)
	d.replace(s, 1, r)
}

// name returns a name that nothing else has.
func (d *drill) name(prefix string) string {
	d.names++
	return fmt.Sprint(prefix, d.names)
}
