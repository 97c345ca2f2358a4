package preflight

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
)

// refusedStart is the name under which a refused start asks for signs of life, so that the next start finds the result.
const refusedStart = "start"

// checkOtherDatabases compares the release with those on the service's other databases.
func checkOtherDatabases(ctx context.Context, f *inspection) (err error) {
	catalog := cmp.Or(f.Peers.Catalog, &contract.Catalog{})
	f.Peers.Database = contract.Database{Identity: f.identity(catalog), Partitions: f.Set, OneVersion: f.OwnDatabase}
	f.Peers.Places = f.own.Record.Places
	for _, v := range f.versions.All {
		f.Peers.Places = slices.Concat(f.Peers.Places, v.Record.Places)
	}
	f.Peers.Restarts = f.servedBefore()

	r := f.resident()
	listed := len(catalog.Protected(r))
	catalog.Ask(r, refusedStart, time.Now())
	foundLost := len(catalog.Protected(r)) < listed

	sample := func() *contract.Build {
		err = f.soon(ctx, func(ctx context.Context) (err error) {
			r.Samples, err = f.NewSampler(f.termsOf).Sample(ctx, catalog.Chains(), nil, true)
			return err
		})
		return r.Build
	}
	if f.planning && f.Peers.Restarts && listed > 0 { // it starts anyway, but another build may have come while it was down
		sample()
		for _, conflict := range catalog.Contradictions(r) {
			f.found.Add(findings.Warning, findings.Service, f.Name, conflict.Text()+": "+contract.AgreeAgain)
		}
	}

	refusal := f.Peers.CheckDatabases(catalog, r.Build, sample)
	if refusal != nil {
		f.found.Refuse(findings.Service, f.Name, refusal)
	}
	if asks := refusal != nil || foundLost; f.planning || !asks {
		return err
	}

	// A lone database that was lost looks alive until somebody asks. So a start stores its question, and the result.
	return f.soon(ctx, func(ctx context.Context) error {
		_, err := f.Catalogs.Update(ctx, f.Log, func(c *contract.Catalog) error {
			c.Ask(r, refusedStart, time.Now())
			return nil
		})
		return err
	})
}

// identity returns what any version of the database has stored, or else a new identity.
func (f *inspection) identity(catalog *contract.Catalog) contract.Identity {
	id := cmp.Or(f.Peers.Record.Database, f.own.Record.Database)
	for _, v := range f.versions.All {
		id = cmp.Or(id, v.Record.Database)
	}

	if id.ID == "" {
		id.ID = rand.Text()[:8]
		if !f.Peers.Veteran {
			id.Rank = catalog.Entry(f.Name).NextRank(time.Now())
		}
	} else if f.SiteName != id.Site && id.Site != "" {
		const text = "this is %s, but WALTZ_SITE or Options.Site is %q: give all instances of a database the same site, and a loaded dump its own"
		f.found.Add(findings.Warning, findings.Service, f.Name, fmt.Sprintf(text, id, f.SiteName))
	}

	id.Site = cmp.Or(f.SiteName, id.Site)
	return id
}

func (f *inspection) resident() contract.Resident {
	return contract.Resident{Build: f.Contract(), In: &f.Peers.Database}
}

// addDatabases adds to a plan what the release means for the service's other databases.
func (f *inspection) addDatabases(plan *Result) {
	catalog := cmp.Or(f.Peers.Catalog, &contract.Catalog{})
	s := catalog.Entry(f.Name)
	r := f.resident()
	if len(s.Databases) < 2 && len(s.Peers(r.In)) == 0 && r.In.Site == "" && f.serving != nil {
		return
	}

	plan.Databases = xslices.Map(s.Residents(s.Databases), contract.Resident.String)
	for _, b := range s.Builds {
		for instance := range b.Instances {
			if s.DatabaseOf(instance) == nil {
				const text = "an instance of build %.12s was killed, or runs on an unknown database, and nothing waits for it"
				plan.Databases = xslices.AppendNew(plan.Databases, fmt.Sprintf(text, b.ID))
			}
		}
	}
	if len(catalog.Protected(r)) == 0 {
		return
	}

	if plan.OldInstances.Fate == OutlookNone {
		plan.OldInstances.Fate = OutlookUnknown
	}
	if wait := catalog.TakeoverWait(r); wait != "" {
		f.found.Add(findings.Warning, findings.Fence, f.Name, wait)
	}
	for _, conflict := range catalog.UseWaits(r, r.Uses()) {
		f.found.Add(findings.Warning, findings.Service, f.Name, "a transaction will be refused if "+conflict.String())
	}
	if plan.Rollback.Way == WayCommand {
		plan.Rollback.Reason = strings.TrimSuffix(contract.RollbackEverywhere+"; "+plan.Rollback.Reason, "; ")
	}
}
