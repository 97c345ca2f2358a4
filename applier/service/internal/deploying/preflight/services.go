package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/peers"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/samples"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
)

// checkOtherServices compares the release with what the other services of the log have published. The instance
// repeats that atomically when it publishes its own build.
func checkOtherServices(ctx context.Context, f *inspection) error {
	f.Peers.Veteran = f.serving != nil && !f.serving.Record.Building
	f.Peers.Record = cmp.Or(f.serving, f.own).Record
	err := f.soon(ctx, func(ctx context.Context) (err error) {
		f.Peers.Catalog, err = f.Catalogs.Load(ctx, f.Log)
		return err
	})
	if peers.Unusable(err) {
		f.found.Add(findings.Unchecked, findings.Service, f.Name, "what other services need: "+err.Error())
		return nil
	}
	catalog := f.Peers.Catalog
	if err != nil {
		return err
	}
	f.nameReaders()
	if len(catalog.Others(f.Name)) == 0 {
		return nil
	}

	candidate := contract.Candidate{Build: f.Contract(), Veteran: f.Peers.Veteran}
	candidate.New = !f.servedBefore()
	if listed := catalog.Listed(candidate.Build); listed != nil {
		candidate.Build = listed
	} else if err := f.addEvidence(ctx, &candidate); err != nil {
		return err
	}

	f.reportVerdict(catalog.Admit(candidate))
	f.adviseOnKinds(candidate.Build)
	for _, text := range catalog.Unchecked(candidate.Build) {
		f.found.Add(findings.Unchecked, findings.Service, f.Name, text)
	}
	return nil
}

// addEvidence finds out what the functions of a new build do: in the samples, and if need be in a replay.
func (f *inspection) addEvidence(ctx context.Context, c *contract.Candidate) error {
	catalog := f.Peers.Catalog
	own := samples.Chains(&f.Peers.Record.Functions)
	err := f.soon(ctx, func(ctx context.Context) (err error) {
		c.Samples, err = f.NewSampler(f.termsOf).Sample(ctx, catalog.Chains(), own, true)
		return err
	})

	if err != nil || len(catalog.Admit(*c).Refused) > 0 || !f.needsRewrite(ctx, catalog, c.Build) {
		return err
	}
	return f.addRewritten(ctx, c)
}

// needsRewrite reports whether addRewritten has something to find out.
func (f *inspection) needsRewrite(ctx context.Context, catalog *contract.Catalog, b *contract.Build) bool {
	shares := slices.ContainsFunc(catalog.Others(f.Name), func(other *contract.Build) bool {
		return slices.ContainsFunc(b.Tables, func(t *contract.Table) bool { return len(b.Shared(other, t.Lock)) > 0 })
	})

	// The tables of a retired service don't show what the others have.
	if !shares || catalog.Entry(f.Name).Retired || f.serving == nil {
		return false
	}

	wanted := f.seemsEdited(ctx, catalog, b) || f.planning && f.isNewVersion()
	return wanted && f.replayable(f.serving) == nil && !slices.ContainsFunc(f.found.All, refusesDeclaration)
}

func (f *inspection) joinRewrite(ctx context.Context) (err error) {
	if f.joined.rewrite == nil {
		o := f.replayOf(f.serving)
		o.Rebuild = false
		o.Rewrite = f.highestHistory(ctx, f.serving)
		f.joined.rewrite, err = replay.Start(ctx, o)
	}
	return err
}

// addRewritten compares the serving tables with what the release's present functions make of the whole log. Rows that
// were changed by hand differ too, and a new Version must be able to repair those. So it needs a sign of an edit.
func (f *inspection) addRewritten(ctx context.Context, c *contract.Candidate) error {
	edited := f.seemsEdited(ctx, f.Peers.Catalog, c.Build)
	if err := f.joinRewrite(ctx); err != nil {
		return err
	}
	result, err := f.joined.rewrite.Finish(ctx)
	if err != nil {
		return err
	}
	c.Rewritten = slices.Sorted(slices.Values(result.Rewritten))
	if edited {
		return nil
	}

	for _, conflict := range f.Peers.Catalog.Admit(*c).Refused {
		const text = "the new tables differ from version %d in the column %s, which the service %q has too: that is right only if it repairs rows that were changed by hand"
		f.found.Add(findings.Warning, findings.Column, conflict.Column, fmt.Sprintf(text, f.serving.Number, conflict.Column, conflict.Reader))
	}
	c.Rewritten = nil
	return nil
}

func (f *inspection) seemsEdited(ctx context.Context, catalog *contract.Catalog, b *contract.Build) bool {
	highestFence := f.highestHistory(ctx, f.serving).Highest()
	newBefore := slices.ContainsFunc(b.Kinds, func(k *contract.Kind) bool { return k.Before > highestFence })
	skipsMore := slices.ContainsFunc(catalog.Entry(f.Name).Builds, b.SkipsPartOf)
	return newBefore || skipsMore || f.isNewVersion() && (f.corrected || f.Terms.Number > highestFence)
}

func (f *inspection) reportVerdict(v contract.Verdict) {
	for _, conflict := range v.Refused {
		// The remedies for a lone service, such as Before and Ignore, would be refused next.
		f.found.All = slices.DeleteFunc(f.found.All, func(one findings.Finding) bool {
			sameKind := one.Part == findings.Kind && one.Name == conflict.Kind
			sameField := one.Part == findings.Field && one.Name == conflict.Kind+"."+conflict.Part
			return one.Part == findings.Function || sameKind || sameField
		})
		f.found.Refuse(findings.Service, f.other(conflict), errors.New(conflict.String()))
	}

	if !f.planning { // the status has its own findings for these, and they may end while the instance runs
		for _, conflict := range v.Existing {
			f.Logger.Once("conflict", conflict.Text(), conflict.String())
		}
		return
	}
	for _, conflict := range v.Existing {
		f.found.Add(findings.Warning, findings.Service, f.other(conflict), conflict.String())
	}
	for _, conflict := range v.Waits {
		f.found.Add(findings.Warning, findings.Service, f.other(conflict), "a transaction will be refused if "+conflict.String())
	}

	var guesses []string
	for _, conflict := range v.Guesses {
		guesses = xslices.AppendNew(guesses, fmt.Sprintf("%q commits %q", conflict.Writer, conflict.Kind))
	}
	if len(guesses) > 0 {
		const text = "another service may be unable to apply the transaction if %s: list the kinds that each service commits with service.Commits, and run the plan again"
		f.found.Add(findings.Warning, findings.Service, f.Name, fmt.Sprintf(text, strings.Join(guesses, ", or ")))
	}
}

// nameReaders says who reads the fields that the release stops filling.
func (f *inspection) nameReaders() {
	const remedy = ": first make each reader right without the value; a service then names the field in OptionalFields, and a sink allows null, as in int64?" +
		"; if a reader has stopped for good, run waltz service retire NAME, with --sink for a sink"

	b := f.Contract()
	for _, change := range f.Peers.Catalog.FieldChanges(b) {
		readers, unprepared := f.Peers.Catalog.Readers(b, change)
		text := fmt.Sprintf("the field %s of the kind %q %s, and is read by %s", change.Path, change.Kind.Name, change.Loss, strings.Join(readers, ", and "))
		switch {
		case len(readers) == 0:
		case !unprepared:
			f.found.Will(findings.Alter, findings.Service, f.Name, text)
		case f.planning:
			f.found.Add(findings.Warning, findings.Service, f.Name, text+remedy)
		default:
			f.Logger.Once("readers", text, text+remedy)
		}
	}
}

// adviseOnKinds adds what the checks of a lone service can't know.
func (f *inspection) adviseOnKinds(b *contract.Build) {
	catalog := f.Peers.Catalog
	needsRepair := slices.ContainsFunc(catalog.Differences(), func(d contract.Difference) bool {
		return d.Copies[0].Service == f.Name || d.Copies[1].Service == f.Name
	})
	for _, k := range b.Kinds {
		sharing := xslices.Find(catalog.Others(f.Name), func(other *contract.Build) bool { return b.SharesRule(other, k) })
		edit := xslices.FindPointer(f.found.All, func(one findings.Finding) bool {
			return one.Level == findings.Refusal && one.Part == findings.Function && one.Name == k.Name
		})
		if sharing != nil && edit != nil && !needsRepair {
			edit.Text += fmt.Sprintf("\n  those remedies are only for columns that the service %q lacks; for a shared column, %s", sharing.Service, contract.SafeWays)
		}

		if f.planning && k.ReadOnly && !f.Program.ListsCommits && slices.Contains(catalog.Entry(f.Name).Writes, contract.Use{Kind: k.Header}) {
			const text = "this service has appended the kind %q, and with a Follow each decision that puts it fails: name the new table in the kind's Apply, or declare a report"
			f.found.Add(findings.Warning, findings.Kind, k.Name, fmt.Sprintf(text, k.Name))
		}
	}
}

func (f *inspection) other(c contract.Conflict) string {
	if c.Writer == f.Name {
		return c.Reader
	}
	return c.Writer
}
