package contexts

import (
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

// awaitProblem waits until the status is bad, and its first problem has some texts, in this order.
func (d *drill) awaitProblem(s *site, texts ...string) health.Finding {
	d.t.Helper()
	for i := range texts {
		texts[i] = regexp.QuoteMeta(texts[i])
	}
	f := s.status.Turns(runbook.DeadLetters, strings.Join(texts, ".*"))
	require.Equal(d.t, health.Bad, f.Level)
	return f
}

// positionIn returns the transaction that a command of the status names.
func (d *drill) positionIn(f health.Finding) (at position) {
	_, flags, _ := strings.Cut(f.Command, "--partition")
	_, err := fmt.Sscanf(flags, "%d --id %d", &at.Partition, &at.ID)
	require.NoError(d.t, err, f.Command)
	return at
}

// discard runs the command that the status has printed, and tells the model which event it has named.
func (d *drill) discard(s *site, f health.Finding) {
	d.mustRun(s, "sh", "-uc", f.Command)
	s.model.discards[d.positionIn(f)] = true
}

// expectRefusal starts a release whose handler comes too late.
func (d *drill) expectRefusal(s *site, r release, kind string) {
	out, err := d.run(s, d.wallet, d.flags(s, r, "-listen", "127.0.0.1:0")...)
	require.Error(d.t, err)
	require.Regexp(d.t, "comes too late.*"+kind+".*rebuild the view.*FromNowOn", out)
}

// rebuild builds the view of a release beside the running one, and switches to it. It returns the new site.
func (d *drill) rebuild(old *site, r release) *site {
	next := d.newSite(old.service, d.newPlace(old))
	d.callers.start()
	d.install(next, r)
	d.move(old, next)
	return next
}

// newPlace returns the address of an empty database, or on PostgreSQL sometimes of a schema beside a site.
func (d *drill) newPlace(beside *site) string {
	if !postgres.IsURL(beside.db) || d.coin() {
		return beside.server.NewDatabase(d.t)
	}
	schema := d.name("rebuild")
	d.execute(beside, "CREATE SCHEMA "+schema)
	u := d.parse(beside.db)
	query := u.Query()
	query.Set("search_path", schema)
	u.RawQuery = query.Encode()
	return u.String()
}

// move switches a service to another site, or back.
func (d *drill) move(from, to *site) {
	d.copyDiscards(from, to)
	d.start(to)
	d.callers.traffic()

	d.stop(from)
	d.switchTo(to)
}

// copyDiscards runs waltz dead copy only if a site has discards that are not void. The log tells of the others.
func (d *drill) copyDiscards(from, to *site) {
	local := maps.Clone(from.model.discards)
	maps.DeleteFunc(local, func(at position, _ bool) bool { return d.voids[at] })
	if len(local) == 0 {
		return
	}

	d.mustRun(from, d.waltz, "dead", "copy", "--view", "wallet", "--db", from.db, "--to-db", to.db)
	maps.Copy(to.model.discards, local)
}

// dump is a copy of a site's database, and the model of its tables.
type dump struct {
	data  []byte
	model *model
}

// dump dumps the database of a site that was just checked.
func (d *drill) dump(s *site) dump {
	return dump{s.server.Dump(d.t, d.parse(s.db).Path[1:]), s.model.clone()}
}

// load replaces a site with one whose database is loaded from a dump, and returns that.
func (d *drill) load(old *site, from dump) *site {
	d.stop(old)
	address := d.parse(old.db) // it may name a schema
	address.Path = d.parse(old.server.NewDatabase(d.t)).Path
	require.NoError(d.t, old.server.Load(address.Path[1:], from.data))

	next := d.newSite(old.service, address.String())
	next.release = old.release
	next.model = from.model
	d.switchTo(next)
	d.start(next)
	return next
}

func (d *drill) parse(address string) *url.URL {
	u, err := url.Parse(address)
	require.NoError(d.t, err)
	return u
}

// verify runs the program's verification under load.
func (d *drill) verify(s *site) (string, error) {
	scratch := d.newScratch(s)
	d.callers.traffic()
	return d.run(s, d.wallet, d.flags(s, s.release, "-verify", scratch)...)
}

// newScratch returns the address of an empty database. On MySQL, that needs a user who can't write the live tables.
func (d *drill) newScratch(s *site) string {
	scratch := d.parse(s.server.NewDatabase(d.t))
	if !postgres.IsURL(s.db) {
		user := d.name("scratch")
		d.execute(s, fmt.Sprintf("CREATE USER %s IDENTIFIED BY 'secret'", user))
		d.execute(s, fmt.Sprintf("GRANT ALL ON %s.* TO %s", scratch.Path[1:], user))
		scratch.User = url.UserPassword(user, "secret")
	}
	return scratch.String()
}

func (d *drill) execute(s *site, statement string) {
	_, err := s.pool.ExecContext(d.t.Context(), statement)
	require.NoError(d.t, err, statement)
}
