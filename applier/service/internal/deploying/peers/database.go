package peers

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/service/internal/running/lifecycle"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
)

// CheckDatabases returns an error if a build must not start beside the other databases of its service. It calls
// sample only if it needs the build's samples. What has served on its database always starts.
func (s Seen) CheckDatabases(c *contract.Catalog, b *contract.Build, sample func() *contract.Build) error {
	r := contract.Resident{Build: b, In: &s.Database}
	if err := c.CheckSite(r); err != nil && !s.Veteran {
		return err
	}
	if s.Restarts || len(c.Protected(r)) == 0 {
		return nil
	}

	r.Build = sample()
	if all := c.Contradictions(r); len(all) > 0 {
		return errors.New(xslices.Join(all, "\n", contract.Conflict.String))
	}
	return nil
}

// Identify gives the database a site unless that is "", and the proposed identity unless it has one. The stored
// identity counts, so all instances of a database agree on it, whatever their settings are.
func (m *Member) Identify(ctx context.Context, proposed contract.Database, site string) {
	ctx, cancel := context.WithTimeout(ctx, 2*samplesWait)
	defer cancel()

	var places []string
	if m.locate != nil {
		places, _ = m.locate(ctx) // the stored places stay, and the next call tries again
	}

	var stored, wanted contract.Identity
	err := m.Note(ctx, func(o *registry.Observed) {
		stored = o.Database
		o.Database = cmp.Or(o.Database, proposed.Identity)
		o.Database.Site = cmp.Or(site, o.Database.Site, proposed.Site)
		o.Places = withPlaces(o.Places, places)
		wanted = o.Database
	})
	if errors.Is(err, registry.ErrBusy) || err == nil && stored != wanted { // nil does not mean that it could write
		err = m.Note(ctx, func(o *registry.Observed) { stored = o.Database })
	}

	// Until its site is stored, a loaded dump would pass for its original.
	proposed.Identity = cmp.Or(stored, proposed.Identity)
	proposed.Site = cmp.Or(site, proposed.Site)
	if m.unstoredSite = site; stored.Site == site {
		m.unstoredSite = ""
	}
	m.database.Store(&proposed)
	m.identified.Store(err == nil && stored.ID != "")
}

func (m *Member) resident() contract.Resident {
	return contract.Resident{Build: m.build.Load(), In: m.database.Load(), Waiting: m.raises.Load() && !m.served.Load(), Stray: m.stray}
}

// attend lists the instance with its database. While that does not answer, the instance gives no sign of life, so
// that the other databases stop waiting for it.
func (m *Member) attend(c *contract.Catalog) {
	r := m.resident()
	c.Service(r.Service).Restore(m.last.Load().Entry(r.Service))
	if m.identified.Load() {
		c.Attend(r, m.instance)
	}
	if m.away.Load() { // an outage of the metadata silences everybody
		c.Service(r.Service).Withdraw(m.instance)
	}
	c.Ask(r, m.instance, time.Now())
}

// AwaitDatabases returns a [lifecycle.Waiting] while a takeover would stop another database of the service. A
// successor there counts only if it has given a sign of life since this instance last looked.
func (m *Member) AwaitDatabases(ctx context.Context) error {
	earlier := m.last.Load()
	if earlier.TakeoverWaitAmong(m.resident(), nil) == "" {
		return nil
	}

	var reason string
	err := m.update(ctx, metadataWait, func(_ context.Context, c *contract.Catalog) error {
		alive := c.Answered(m.Build.Service, m.instance, earlier)
		m.signOn(c)
		reason = c.TakeoverWaitAmong(m.resident(), alive)
		return nil
	})
	if Unusable(err) { // it can't ask, so it would wait for a lost database forever
		return nil
	}
	if err != nil || reason == "" {
		return err
	}

	if m.MayBeCopy(ctx) {
		reason = contract.InCopiedLog(reason)
	}
	return lifecycle.Waiting(reason)
}
