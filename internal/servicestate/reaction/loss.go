package reaction

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Losses has the lost tails of the log that were recorded for a service, by name, and
// whether an operator has accepted each. Until then, the reactions wait.
//
// An acceptance names its loss. So the order of the records does not matter, and an instance that
// reports the same loss late does not hold the reactions again.
type Losses map[string]bool

// LossKey returns the idempotency key of a record with the step Lost or Accepted.
func LossKey(service string, step Step, name string, at time.Time) string {
	return fmt.Sprintf("%s%s:%016x", lossKeys(service, step), name, max(0, at.UnixNano()))
}

// LostKey returns the idempotency key of a record with the step Lost. Unlike earlier releases, it adds when the
// instance has noticed the loss, which may be long before it can record that.
func LostKey(service, name string, at, noticed time.Time) string {
	return fmt.Sprintf("%s:%016x", LossKey(service, Lost, name, at), max(0, noticed.UnixNano()))
}

func lossKeys(service string, step Step) string { return serviceKeys(service, step, "tail") }

// NoteKey adds what the idempotency key of a record says.
func (l Losses) NoteKey(key, service string) {
	for _, step := range []Step{Lost, Accepted} {
		if rest, is := strings.CutPrefix(key, lossKeys(service, step)); is {
			name, _, _ := strings.Cut(strings.Clone(rest), ":")
			l[name] = l[name] || step == Accepted
		}
	}
}

// Open returns the names of the losses that nobody has accepted.
func (l Losses) Open() (names []string) {
	for name, accepted := range l {
		if !accepted {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Losses returns the losses that any partition has recorded.
func (x *Index) Losses(ctx context.Context) (Losses, error) {
	all := Losses{}
	for _, step := range []Step{Lost, Accepted} {
		err := x.each(ctx, x.all, lossKeys(x.service, step), func(key string, _ txn.ID) { all.NoteKey(key, x.service) })
		if err != nil || len(all) == 0 {
			return nil, err
		}
	}
	return all, nil
}

// FirstNoticed returns when an instance has first noticed one of some losses, or the zero time.
func (x *Index) FirstNoticed(ctx context.Context, names []string) (first time.Time, _ error) {
	note := func(key string, _ txn.ID) {
		nanos, err := strconv.ParseInt(key[strings.LastIndexByte(key, ':')+1:], 16, 64)
		if at := time.Unix(0, nanos); err == nil && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}

	for _, name := range names {
		if err := x.each(ctx, x.all, lossKeys(x.service, Lost)+name+":", note); err != nil {
			return time.Time{}, err
		}
	}
	return first, nil
}
