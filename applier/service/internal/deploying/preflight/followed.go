package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/waltz"
)

// recentMax is how many transactions at the end of each partition show the fields of a followed kind.
const recentMax = 10_000

// checkFollowed refuses a new release if the log contradicts a name that it follows. A followed kind accepts any
// unknown field, so nothing else would notice. Package contract judges the fields whose writers are services.
func checkFollowed(ctx context.Context, f *inspection) error {
	follows := slices.ContainsFunc(f.Program.Kinds, func(k *model.Kind) bool { return k.Follows })
	switch {
	case follows && f.Peers.Catalog == nil && !f.patient: // it may come with the next attempt
		return errUnfinished
	case !follows, f.Peers.Catalog == nil:
		return nil
	}

	var all []string
	err := f.soon(ctx, func(ctx context.Context) (err error) {
		all, err = Misspelled(ctx, f.Candidate, cmp.Or(f.serving, f.own).Record, f.Peers.Catalog)
		return err
	})

	served := f.servedBefore()
	for _, text := range all {
		f.wrongResult(findings.Kind, "", text, served)
	}
	return err
}

// wrongResult refuses a result that can be wrong. If it has served, it only makes the status bad.
func (f *inspection) wrongResult(part findings.Part, name, text string, served bool) {
	if !served {
		f.found.Refuse(part, name, errors.New(text))
		return
	}
	f.found.Add(findings.Warning, part, name, text)
	f.Logger.NoteWrongResult(text)
}

// Misspelled describes the followed kinds and fields that the tables have never had, and that the log contradicts.
// It leaves out the kinds that a service in the catalog writes.
func Misspelled(ctx context.Context, c *Candidate, record *registry.Record, catalog *contract.Catalog) (all []string, _ error) {
	for _, k := range c.Program.Kinds {
		if !k.Follows || len(catalog.WrittenFields(k.Header)) > 0 {
			continue
		}
		_, applied := record.Has(k.Header, "")
		var doubtful []int
		for i, field := range k.Shape.Fields {
			if _, had := record.Has(k.Header, field.Path); k.JSON && !had && !shape.Covers(k.OptionalFields, field.Path) {
				doubtful = append(doubtful, i)
			}
		}
		if applied && len(doubtful) == 0 {
			continue
		}

		var recent recentFields
		for _, p := range c.partitions() {
			if err := recent.read(ctx, c.Log, p, k); err != nil && !errors.Is(err, waltz.ErrTrimmed) {
				return nil, fmt.Errorf("read the recent transactions of the kind %q: %w", k.Name, err)
			}
		}
		if recent.any {
			all = append(all, recent.contradictions(k, doubtful)...)
		} else if similar := similarKind(ctx, c, k); similar != "" && !applied {
			const text = "no writer has declared the followed kind %q, but the log has the kind %q: correct the name, or add service.Ignore(%[2]q) if both exist"
			all = append(all, fmt.Sprintf(text, k.Name, similar))
		}
	}
	return all, nil
}

// similarKind returns a name of the log that the program lacks, and that resembles an undeclared kind, or "".
func similarKind(ctx context.Context, c *Candidate, k *model.Kind) string {
	names := concern.KindNames(ctx, c.Log)
	if k.Header != txn.HeaderOf(k.Name) || names[k.Header] != "" {
		return ""
	}
	maps.DeleteFunc(names, func(h waltz.Header, _ string) bool { return c.Program.ByHeader[h] != nil || c.Program.Ignored[h] })
	return mistake.Nearest(k.Name, slices.Sorted(maps.Values(names)))
}

// recentFields has the fields of a kind's recent transactions.
type recentFields struct {
	any    bool
	found  shape.Found
	others shape.Paths // some that the type lacks
}

// othersMax limits the unknown fields that a message names.
const othersMax = 20

func (r *recentFields) read(ctx context.Context, log *waltz.Client, p waltz.Partition, k *model.Kind) error {
	end, err := log.HighWaterMark(ctx, p)
	if err != nil {
		return err
	}

	o := waltz.SubscribeOptions{Partition: p, From: max(0, end-recentMax+1), Headers: []waltz.Header{k.Header}}
	_, err = logscan.Read(ctx, log, o, end, func(c *waltz.Committed) bool {
		if c.Header == k.Header {
			r.add(k, c.Data)
		}
		return true
	})
	return err
}

func (r *recentFields) add(k *model.Kind, data []byte) {
	r.any = true
	if k.JSON {
		found := k.Shape.Scan(data)
		r.found.Add(&found)
		r.others.Add(found.Unknown[:min(len(found.Unknown), othersMax-len(r.others.List))]...)
	}
}

// contradictions describes the doubtful fields that are missing, if the transactions have others.
func (r *recentFields) contradictions(k *model.Kind, doubtful []int) (all []string) {
	for _, i := range doubtful {
		if !r.found.Has(i) && len(r.others.List) > 0 {
			const text = "no recent transaction of the followed kind %q has the field %s, so it is zero, but they have %q: " +
				"correct the name, with a higher Options.Version if the service has served, or add OptionalFields(%[2]q) to the kind"
			all = append(all, fmt.Sprintf(text, k.Name, k.Shape.Fields[i].Path, r.others.List))
		}
	}
	return all
}
