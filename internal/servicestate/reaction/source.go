package reaction

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// The forms of [Claim.Source]. The texts are stored.
const (
	SubscriptionSource = "a subscription"
	ScheduleSource     = "a schedule"
	TimerSource        = "the timers in " // TABLE.COLUMN follows
	FanOutSource       = "the rows of "   // TABLE.INDEX follows
)

// IsTimer reports whether a reaction decides because a time has come: a timer in a column, a schedule, or a follow-up
// with a delay. Such a decision may depend on what effects have committed until then.
func IsTimer(source string, delayedFollowUp bool) bool {
	return delayedFollowUp || source == ScheduleSource || strings.HasPrefix(source, TimerSource)
}

// Fits returns an error unless a reaction with a cause's header and a source may continue the lane.
//
// A fan-out may continue with another index of its table, because its records name only rows, and
// its pages are in the order of the rows' keys. Claims keep the first index, which earlier releases compare.
func (c *Claim) Fits(name string, header txn.Header, source string) error {
	if withoutIndex(c.Source) != withoutIndex(source) {
		const plain = "a kind of transaction"
		return fmt.Errorf("the reaction %s was declared for %s, and is now declared for %s: give it a new name, and add service.Ignore(%[1]q)",
			name, cmp.Or(c.Source, plain), cmp.Or(source, plain))
	}
	if c.Header != header {
		return fmt.Errorf("the reaction %s has had another kind as its cause, and would react to the past of this one: give it a new name, and add service.Ignore(%[1]q)", name)
	}
	return nil
}

func withoutIndex(source string) string {
	if dot := strings.LastIndexByte(source, '.'); dot >= 0 && strings.HasPrefix(source, FanOutSource) {
		return source[:dot]
	}
	return source
}
