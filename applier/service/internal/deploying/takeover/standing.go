package takeover

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/waltz"
)

// standing returns the worst standing of the program, and a partition in which it has that.
func (f *Fences) standing() (worst fence.Standing, in waltz.Partition) {
	in = f.set.First()
	for _, p := range f.set {
		if s := f.History(p).Standing(&f.program); s > worst {
			worst = s
			in = p
		}
	}
	return worst, in
}

// Refresh learns all records that the tables have. It does not wait for the applier.
func (f *Fences) Refresh(ctx context.Context) error {
	for _, p := range f.set {
		if err := f.loadOnce(ctx, p, math.MaxInt64); err != nil {
			return err
		}
	}
	return nil
}

// Standing returns the worst standing of the program, and the number of records in the first partition.
func (f *Fences) Standing() (_ fence.Standing, records int) {
	records = len(f.History(f.set.First()).Entries)
	standing, _ := f.standing()
	return standing, records
}

// Admit returns an error unless the instance may append to a partition. The records up to the
// position of the decision must be known. The fence lock covers all later ones.
func (f *Fences) Admit(p waltz.Partition) error {
	h := f.History(p)
	if h.Standing(&f.program) == fence.Admitted {
		return nil
	}
	return f.refusal(h)
}

// Restored reports whether the fence has admitted a higher version, and has come back from there.
func (f *Fences) Restored() bool {
	h := f.History(f.set.First())
	higher := func(e fence.Entry) bool { return e.Version > f.program.Version }
	return h.Current().Version <= f.program.Version && slices.ContainsFunc(h.Entries, higher)
}

// Admitted reports whether all partitions admit the program, as far as their records are known.
func (f *Fences) Admitted() bool {
	standing, _ := f.standing()
	return standing == fence.Admitted
}

// Has reports whether the last known terms of all partitions have a feature.
func (f *Fences) Has(feature string) bool {
	for _, p := range f.set {
		if !f.History(p).Current().Has(feature) {
			return false
		}
	}
	return true
}

// Refusal returns an error with the remedy if only an operator can admit the program.
func (f *Fences) Refusal() error {
	if standing, p := f.standing(); standing == fence.Fenced {
		return f.refusal(f.History(p))
	}
	return nil
}

// AdmitFlags returns the flags of waltz service fence that admit a fenced program. It returns nil if the
// program is not fenced, or if the fence has never admitted it.
func (f *Fences) AdmitFlags() []string {
	standing, p := f.standing()
	h := f.History(p)
	if standing != fence.Fenced || h.Last(f.program.Number) == nil || !f.mayBeEarlier(h) {
		return nil
	}
	return fence.TargetFor(&f.program, h).Flags()
}

// Refusal says why a history does not admit a program, with the remedy.
func Refusal(program fence.Terms, h *fence.History) error {
	return (&Fences{program: program}).refusal(h)
}

// refusal says why a history does not admit the program.
func (f *Fences) refusal(h *fence.History) error {
	own := f.program.Number
	current := h.Current()
	lacked := current.Beyond(&f.program)
	command := strings.Join(fence.TargetFor(&f.program, h).Command(h.Service), " ")
	switch {
	case own > h.Highest():
		return fmt.Errorf("%w: it has not raised the fence to %d yet", ErrFenced, own)
	case own != current.Number:
		return fmt.Errorf("%w: it has Options.Fence %d, and the service's fence is at %d: to go back to this release, run %s; to take over with it, set Options.Fence to %d",
			ErrFenced, own, current.Number, command, h.Highest()+1)
	case len(lacked) > 0:
		back := ""
		if f.mayBeEarlier(h) {
			back = fmt.Sprintf("; if it is an earlier one and you roll back, run waltz service fence %s --without %s, which stops the instances that serve", h.Service, strings.Join(lacked, ","))
		}
		return fmt.Errorf("%w: %s: if this is a new release, set Options.Fence to %d%s",
			ErrFenced, describe(lacked, "it does not take the locks of the index", "it lacks the option"), h.Highest()+1, back)
	}
	added := describe(f.program.Beyond(current), "the index", "the option")
	if h.Standing(&f.program) == fence.Raising {
		return fmt.Errorf("%w: it has not added %s to the fence yet", ErrFenced, added)
	}
	return fmt.Errorf("%w: %s was rolled back: to add it again, set Options.Fence to %d; or undo the rollback with %s", ErrFenced, added, h.Highest()+1, command)
}

// mayBeEarlier reports whether the fence has had all of the program's features at one time.
func (f *Fences) mayBeEarlier(h *fence.History) bool {
	return slices.ContainsFunc(h.Entries, func(e fence.Entry) bool { return len(f.program.Beyond(&e.Terms)) == 0 })
}

// describe names some features in a message. index and option introduce the two sorts.
func describe(names []string, index, option string) string {
	indexes := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == horizon.Feature })
	var parts []string
	if len(indexes) > 0 {
		parts = append(parts, index+" "+strings.Join(indexes, ", "))
	}
	if len(indexes) < len(names) {
		parts = append(parts, option+" RequestKeysFor")
	}
	return strings.Join(parts, " and ")
}

// AdmitAtEnd is like [Fences.Admit], but asks the log for records that the instance has not seen. It does
// not use the tables, so the caller may hold their locks.
func (f *Fences) AdmitAtEnd(ctx context.Context, log *waltz.Client, p waltz.Partition) error {
	h, err := f.historyAtEnd(ctx, log, p)
	if err != nil || h.Standing(&f.program) == fence.Admitted {
		return err
	}
	return f.refusal(h)
}

// ReadToEnd learns all records of the fence, also if nobody applies the log.
func (f *Fences) ReadToEnd(ctx context.Context, log *waltz.Client) error {
	if err := f.Refresh(ctx); err != nil {
		return err
	}
	for _, p := range f.set {
		h, err := f.historyAtEnd(ctx, log, p)
		if err != nil {
			return err
		}
		f.extend(&f.partitions[p], h)
	}
	return nil
}

func (f *Fences) historyAtEnd(ctx context.Context, log *waltz.Client, p waltz.Partition) (*fence.History, error) {
	end, err := log.HighWaterMark(ctx, p)
	if err != nil {
		return nil, err
	}
	known := waltz.ID(f.partitions[p].through.Load())
	return f.History(p).Scan(ctx, log, p, known, end, func(waltz.ID) {})
}
