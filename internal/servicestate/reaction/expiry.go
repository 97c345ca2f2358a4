package reaction

import (
	"context"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Keys is a range of idempotency keys, with both ends.
type Keys struct{ From, To string }

// Prefixed returns the range of the keys with a prefix, if an ASCII character follows it.
func Prefixed(prefix string) Keys { return Keys{prefix, prefix + beyond} }

// BulkPrefixes begin the keys of all services' records that grow with their work. The name of the
// service follows them.
func BulkPrefixes() []string { return []string{claimPrefix, clockPrefix, donePrefix, duePrefix} }

// ClaimsBefore returns the keys of the lane's claims with lower numbers than one.
func (l Lane) ClaimsBefore(number int64) Keys {
	if number <= 0 {
		return Keys{beyond, ""}
	}
	return Keys{l.ClaimKey(0), l.ClaimKey(number - 1)}
}

// OutcomesUpTo returns the keys of the outcomes for the lane's causes up to one.
func (l Lane) OutcomesUpTo(cause txn.ID) Keys {
	return Keys{l.key(donePrefix, 0), l.key(donePrefix, int64(cause)) + beyond}
}

// DueKeys returns the keys of the lane's records with a [Due].
func (l Lane) DueKeys() Keys { return Prefixed(l.prefix(duePrefix)) }

// DeadLetterKeys returns the keys of the records that have dead-lettered the lane's tasks.
func (l Lane) DeadLetterKeys() Keys { return Prefixed(l.prefix(asidePrefix)) }

// DeadLettered returns the task that a key of [Lane.DeadLetterKeys] names.
func DeadLettered(key string) (Task, bool) {
	t, _, ok := parseKey(key)
	return t, ok
}

// ClockKeys returns the keys of a service's records with the step Probed or Clocked.
func ClockKeys(service string, step Step) Keys { return Prefixed(clockKeys(service, step)) }

// instantDigits is the length of an instant in its key.
const instantDigits = 16

// IsInstant reports whether one of the lane's [Lane.DueKeys] is that of a schedule's instant.
func (l Lane) IsInstant(key string) bool { return len(key) == len(l.prefix(duePrefix))+instantDigits }

// FanOutOf returns the keys of the fan-out to which one of the lane's [Lane.DueKeys] belongs, and
// those of its pages. The result is false for a timer or an instant.
func (l Lane) FanOutOf(key string) (all, pages Keys, is bool) {
	own := l.prefix(duePrefix)
	fanOut, rest, _ := strings.Cut(strings.TrimPrefix(key, own), ":")
	is = strings.HasPrefix(rest, "page:") || len(rest) == len(fanOut) && !strings.Contains(rest, ":")
	return Prefixed(own + fanOut + ":"), Prefixed(own + fanOut + ":page:"), is
}

// TimerTasks returns the records of all tasks for a timer that the view has, by their keys. It also
// counts those that have a [Due.Generation].
func (x *Index) TimerTasks(ctx context.Context, l Lane, d *Due, generation int64) (all map[string]txn.ID, n int, _ error) {
	prefix := l.timerPrefix(d)
	suffix := ":" + strconv.FormatInt(generation, 16)
	all = map[string]txn.ID{}
	err := x.each(ctx, x.numbers[l.Partition], prefix, func(key string, id txn.ID) {
		all[key] = id
		if strings.HasSuffix(key[len(prefix):], suffix) {
			n++
		}
	})
	return all, n, err
}
