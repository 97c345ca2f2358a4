package preflight

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
)

// otherDatabase names a database whose rows must equal those of the release's tables, or returns "". It also returns
// "" for a build that has served, which must keep starting.
func (f *inspection) otherDatabase(ctx context.Context) (name string) {
	record := f.own.Record
	if !f.own.Applied() || record.Releases.Contains(f.Metadata.Release(f.Terms)) {
		return ""
	}

	// The stored identity counts, because the running instances are listed with it, also if this start renames the site.
	r := contract.Resident{Build: f.Contract(), In: &contract.Database{Identity: record.Database, Partitions: f.Set, OneVersion: f.OwnDatabase}}
	_ = f.soon(ctx, func(ctx context.Context) error { // checkOtherServices reports the error
		catalog, err := f.Catalogs.Load(ctx, f.Log)
		if err == nil && len(catalog.Protected(r)) > 0 {
			name = catalog.Protected(r)[0].In.String()
		}
		return err
	})
	return name
}

// checkFromNowOn warns if new tables get the whole past of a kind, while another database may have skipped it.
func checkFromNowOn(_ context.Context, f *inspection) error {
	if f.Peers.Catalog == nil || f.serving != nil {
		return nil
	}

	others := f.Peers.Catalog.Protected(f.resident())
	for _, k := range f.Program.Kinds {
		if k.FromNowOn && k.ChangesTables() && len(others) > 0 {
			const text = "the kind %q has FromNowOn, so %s may lack its past, while this database applies all of it: " +
				"load a dump of that database here; or remove FromNowOn, and raise Options.Version in every site"
			f.found.Add(findings.Warning, findings.Kind, k.Name, fmt.Sprintf(text, k.Name, others[0].In))
		}
	}
	return nil
}
