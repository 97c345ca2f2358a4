package retention

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/metadata"
)

// LossRemedy is the way out if a whole archive is gone.
const LossRemedy = "give waltz cluster retention or waltz dev a new, empty --archive together with --accept-archive-loss 1, which shows what is lost"

// Review is told which transactions a request gives up, or would if it allowed so many.
type Review func(lost hole.List)

// acceptLoss gives up what the archives of r lack, if the request allows so much. It returns what is
// lost, for people. empty says that the present archive is a new one.
func (s survey) acceptLoss(ctx context.Context, r *metadata.Retention, request Request, empty bool) (string, error) {
	before := r.Lost()
	holes, services, unsure := s.findHoles(ctx, *r, empty)
	var detail, advice string
	switch {
	case ctx.Err() != nil:
		return "", fmt.Errorf("read all packs of the archives, which may need a longer --timeout: %w", ctx.Err())
	case request.AllowHoles && unsure != nil:
		return "", refusef("nothing was changed: %v", unsure)
	case request.AllowHoles:
		r.Holes = r.Holes.With(holes...)
		detail = ": " + holes.String()
	default:
		example, err := s.giveUpBelowHoles(ctx, r)
		if err != nil {
			return "", err
		}
		detail = fmt.Sprintf(", so that the partitions begin at %v. For example, %s", r.First, example)
	}
	lost := before.Outside(r.Lost()...)
	if len(lost) == 0 {
		return "", refusef("the archives have all trimmed transactions, so there is no loss to accept: leave that option out")
	}
	if unsure == nil && holes.Count() < lost.Count() {
		advice = fmt.Sprintf(". Only %d of these transactions are damaged or missing, and --allow-holes keeps the others", holes.Count())
	}
	if request.Review != nil {
		(*request.Review)(lost)
	}
	loss := fmt.Sprintf("%d acknowledged transactions%s. A view or service that has not applied them stops, and none can be rebuilt completely. "+
		"Services with a fence in the sound packs: %s%s", lost.Count(), detail, cmp.Or(strings.Join(services, ", "), "none found"), advice)
	if lost.Count() > request.LossMax {
		return "", refusef("nothing was changed: this would give up %s. If the transactions can't be put back, repeat with --accept-archive-loss %d", loss, lost.Count())
	}
	return "the log has given up " + loss, nil
}

// findHoles reads all packs. It returns the trimmed transactions that they lack, unless their loss was
// accepted before, and the services that they name. After an error, the holes are not known.
func (s survey) findHoles(ctx context.Context, r metadata.Retention, empty bool) (holes hole.List, services []string, _ error) {
	var o archive.ReaderOptions
	all := r.Earlier
	if r.Archive != "" && !empty {
		all = append(slices.Clone(all), metadata.EarlierArchive{Address: r.Archive, ClusterKey: s.key})
	}
	for _, e := range all {
		source := s.source(e)
		if err := source.Probe(ctx); err != nil {
			return nil, nil, fmt.Errorf("%w. If all of it is lost, leave out --allow-holes, and %s", err, LossRemedy)
		}
		o.Earlier = append(o.Earlier, source)
	}
	packs := archive.NewReader(o)
	noteServices := func(f record.Frame) {
		for rec := range f.Trusted() {
			if name, is := fence.ServiceOf(rec.Header, rec.Key); is && !slices.Contains(services, name) {
				services = append(services, name)
			}
		}
	}
	for p, state := range s.states {
		for _, ids := range r.Lost().Outside(hole.Of(txn.Partition(p), 0, state.Start-1)) {
			gaps, err := packs.Gaps(ctx, ids, noteServices)
			if err != nil {
				return nil, services, err
			}
			holes = holes.With(gaps...)
		}
	}
	return holes, services, s.checkUnrepairable(ctx, r.Archive, holes)
}

// checkUnrepairable returns an error if the archive can still give all transactions of a hole, or does not answer.
func (s survey) checkUnrepairable(ctx context.Context, address string, holes hole.List) error {
	if address == "" {
		return nil
	}
	b, err := s.openBackup(ctx, address)
	if _, damaged := errors.AsType[*backup.DamageError](err); damaged || errors.Is(err, backup.ErrNoBackup) {
		return nil // there is nothing to repair from
	}
	if err != nil || b.ClusterKey != s.key {
		return err
	}
	for _, h := range holes {
		if next, err := b.Readable(ctx, h); err != nil || next > h.Last {
			return cmp.Or(err, fmt.Errorf("%s can still be repaired from %s: run waltz backup run --repair, or start waltz dev without accepting a loss", h, address))
		}
	}
	return nil
}

// giveUpBelowHoles raises the first readable IDs above all that the archives of r lack. It returns
// one of the reasons.
func (s survey) giveUpBelowHoles(ctx context.Context, r *metadata.Retention) (example string, _ error) {
	s.verify = true
	all, err := s.holdings(ctx, *r)
	if err != nil {
		return "", fmt.Errorf("read all packs of the archives, which may need a longer --timeout: %w", err)
	}
	r.First = make([]txn.ID, len(all))
	for p, h := range all {
		r.First[p] = h.from
		if example == "" && h.why != nil {
			example = fmt.Sprintf("transaction %d of partition %d is missing: %v", h.from-1, p, h.why)
		}
	}
	r.Holes = hole.Below(r.First).Outside(r.Holes...)
	r.Earlier = slices.DeleteFunc(slices.Clone(r.Earlier), func(e metadata.EarlierArchive) bool {
		for p, cut := range e.Cuts {
			if cut >= r.FirstOf(txn.Partition(p)) {
				return false
			}
		}
		return true
	})
	if len(r.Earlier) == 0 {
		r.Earlier = nil // as it is loaded
	}
	return example, nil
}
