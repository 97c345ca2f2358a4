package reaction

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Hold is what is known about whether a service's reactions must wait, because their log was restored.
//
// Each claim names the log in which it was made, and a restored log has a new ID. So the claims alone show
// a restore, and no instance depends on the log's metadata, which may be unreachable. Only the metadata
// can say that a restore was a move. logIDs has the ID of the log, and those of [SplitMoves].
type Hold struct {
	Inherited bool // some lane may repeat what was done in an ancestor of the log
	Ran       bool // some lane has had an owner in this log
	Recorded  bool // the log has a record with the step Held, and with its own ID
	Released  bool // likewise, with the step Released
}

// Note adds what the last claim of a service's lane says.
func (h *Hold) Note(service string, l Lane, c *Claim, logIDs ...string) {
	switch {
	case !slices.Contains(logIDs, c.Log):
		h.Inherited = true
	case !c.MadeBy(service, l): // the release of another service must not release this service's other reactions
	case c.Owner != "" || c.Settled > c.Start:
		h.Ran = true
	case c.Stable != nil && !slices.Contains(logIDs, c.Stable.Log): // stable keys name the oldest ancestor
		h.NoteNew(c.Source)
	}
}

// NoteNew adds a reaction that begins in a restored log. Timers, schedules and subscriptions can act
// without a request, and may have done so in the part of the log that is lost.
func (h *Hold) NoteNew(source string) {
	if source == ScheduleSource || source == SubscriptionSource || strings.HasPrefix(source, TimerSource) {
		h.Inherited = true
	}
}

// NoteKey adds what the idempotency key of a record says.
func (h *Hold) NoteKey(key, service string, logIDs ...string) {
	for _, logID := range logIDs {
		h.Recorded = h.Recorded || key == HoldKey(service, logID)
		h.Released = h.Released || strings.HasPrefix(key, serviceKeys(service, Released, logID))
	}
}

// Applies reports whether the reactions must wait. A log in which reactions have run counts as released,
// unless a hold was recorded first.
func (h Hold) Applies() bool { return !h.Released && (h.Recorded || h.Inherited && !h.Ran) }

// ReceiverWarning is what every way of going back in time says about subscriptions.
const ReceiverWarning = "A subscription's receiver may have events that the log has lost. A request that was sent again reaches it twice, " +
	"with the same key if the request has an idempotency key. To correct a copy such as an index, fill an empty one: give the subscription a new name, and FromBeginning."

// ResumeCommand ends all holds, after it has listed them and asked. It lacks the addresses.
const ResumeCommand = "waltz resume"

// serviceKeys begins the keys of records that belong to no lane. Earlier releases reserve these keys, too.
func serviceKeys(service string, step Step, of string) string {
	return askPrefix + service + "::" + string(step) + ":" + of + ":"
}

// HoldKey returns the idempotency key of the record with the step Held.
func HoldKey(service, logID string) string { return serviceKeys(service, Held, logID) }

// ReleaseKey returns the idempotency key of a record with the step Released.
func ReleaseKey(service, logID string, at time.Time) string {
	return fmt.Sprintf("%s%016x", serviceKeys(service, Released, logID), max(0, at.UnixMicro()))
}

// Hold returns whether any of some partitions has the records of a hold and of its release, under any ID of the log.
func (x *Index) Hold(ctx context.Context, logIDs []string, partitions ...txn.Partition) (h Hold, _ error) {
	var numbers []viewstate.Number
	for _, p := range partitions {
		numbers = append(numbers, x.numbers[p]...)
	}

	for _, logID := range logIDs {
		for _, step := range []Step{Held, Released} {
			if err := x.each(ctx, numbers, serviceKeys(x.service, step, logID), func(key string, _ txn.ID) { h.NoteKey(key, x.service, logID) }); err != nil {
				return h, err
			}
		}
	}
	return h, nil
}

// Switch is a record with which an operator has paused or resumed a lane. The last one in the lane's
// partition applies, so no clock matters. Its idempotency key says everything, so it needs no archive.
type Switch struct {
	ID     txn.ID
	Paused bool
	// ForEffects means that only the command resume has paused the lane, until the open effects have finished.
	ForEffects bool
}

// switchInfix is between the service and the reaction in the key of a switch.
const switchInfix = "::switch:"

// SwitchKey returns the idempotency key of a record with the step Paused or Resumed.
func (r *Record) SwitchKey(at time.Time) string {
	return fmt.Sprintf("%s%s:%s:%016x", askPrefix+r.Service+switchInfix, r.Reaction, r.Step, max(0, at.UnixNano()))
}

// ForEffectsSuffix follows the key of a pause that the command resume has made. Earlier releases see an ordinary pause.
const ForEffectsSuffix = ":resume"

// Switches returns the last switch of each reaction that has one in a partition.
func (x *Index) Switches(ctx context.Context, p txn.Partition) (map[string]Switch, error) {
	prefixes, err := x.prefixes(ctx, p, askPrefix, switchInfix)
	last := map[string]Switch{}
	byResume := map[string]txn.ID{}
	for i := 0; i < len(prefixes) && err == nil; i++ {
		err = x.each(ctx, x.numbers[p], prefixes[i], func(key string, id txn.ID) {
			_, rest, _ := strings.Cut(key, switchInfix)
			name, step, _ := strings.Cut(rest, ":")
			if strings.HasSuffix(step, ForEffectsSuffix) {
				byResume[name] = max(byResume[name], id)
			} else if id >= last[name].ID {
				last[name] = Switch{ID: id, Paused: strings.HasPrefix(step, string(Paused))}
			}
		})
	}

	// The command resume can't see the switches of services in other databases, so its pause may follow an operator's.
	for name, id := range byResume {
		if id >= last[name].ID {
			last[name] = Switch{ID: id, Paused: true, ForEffects: !last[name].Paused}
		}
	}
	return last, err
}
