// Package notation reads locks, kinds and times as people write them, and finds the names of kinds. The
// command line and the gateway share it, so that a text means the same in both.
//
// An error begins with the quoted text, so the caller can put the name of a flag or a field before it.
package notation

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz"
)

// Lock reads NAME:NUMBER, NAME:TEXT or NAME:"TEXT". The name ends at the first colon. The quotes
// are for a text that is empty, looks like a number, or begins with a quote. Nothing in them is escaped.
func Lock(text string) (waltz.LockID, error) {
	before, id, _ := strings.Cut(text, ":")
	name := waltz.LockName(before)
	switch {
	case name == "" || id == "":
		return waltz.LockID{}, fmt.Errorf("%.100q: want NAME:NUMBER, as in account:42, or NAME:TEXT", text)
	case id[0] == '"':
		inside, closed := strings.CutSuffix(id[1:], `"`)
		if !closed {
			return waltz.LockID{}, fmt.Errorf("%.100q: the closing quote is missing", text)
		}
		return name.Text(inside), nil
	case !whole(id):
		return name.Text(id), nil
	}
	n, err := LockNumber(id)
	if err != nil {
		return waltz.LockID{}, fmt.Errorf(`%.100q: the number does not fit into 64 bits: if it is a text, write NAME:"TEXT"`, text)
	}
	return name.ID(n), nil
}

// Row reads TABLE:KEY like [Lock], and returns the locks that the row may have. Digits without quotes can be
// an integer or a string. A table has only one type of key, so both locks are returned.
func Row(text string) ([]waltz.LockID, error) {
	table, key, _ := strings.Cut(text, ":")
	if table == "" || key == "" {
		return nil, fmt.Errorf("%.100q: want TABLE:KEY, as in seats:A1", text)
	}
	lock, err := Lock(text)
	if !whole(key) {
		return []waltz.LockID{lock}, err
	}
	all := []waltz.LockID{waltz.LockName(table).Text(key)}
	if err == nil { // otherwise the digits are too many for an integer
		all = append(all, lock)
	}
	return all, nil
}

// whole reports whether a text is digits, perhaps after a minus sign.
func whole(text string) bool {
	digits := strings.TrimPrefix(text, "-")
	return digits != "" && !strings.ContainsFunc(digits, func(r rune) bool { return r < '0' || r > '9' })
}

// LockNumber reads the number of a lock. A negative one means the same as in [waltz.LockName.Int].
func LockNumber(text string) (n uint64, err error) {
	if strings.HasPrefix(text, "-") {
		var signed int64
		signed, err = strconv.ParseInt(text, 10, 64)
		n = uint64(signed)
	} else {
		n, err = strconv.ParseUint(text, 10, 64)
	}
	if err != nil {
		return 0, fmt.Errorf("%.60q: want a whole number that fits into 64 bits", text)
	}
	return n, nil
}

// Kind reads the name of a kind, or a header as a number. For a number, name is "".
func Kind(text string) (_ waltz.Header, name string, _ error) {
	n, err := strconv.ParseInt(text, 0, 32)
	if err == nil {
		return waltz.Header(n), "", nil
	}
	if errors.Is(err, strconv.ErrRange) || txn.CheckKind(text) != nil {
		return 0, "", fmt.Errorf("%.60q: want the name of a kind, or a whole number that fits into 32 bits", text)
	}
	return txn.HeaderOf(text), text, nil
}

// Time reads a point in time. A date means its beginning in UTC. A duration means that long before now.
func Time(text string, now time.Time) (time.Time, error) {
	if ago, ok := duration(text); ok {
		if ago < 0 {
			return time.Time{}, fmt.Errorf("%.60q: a duration means that long ago: leave out the minus sign", text)
		}
		return now.Add(-ago), nil
	}
	for _, layout := range []string{time.RFC3339Nano, time.DateOnly} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%.60q: want RFC 3339 as in 2026-01-31T12:00:00Z, a date as in 2026-01-31, or a duration as in 90m or 7d", text)
}

// duration reads what [time.ParseDuration] does, perhaps after a number of days of 24 hours, as in 1d12h.
func duration(text string) (_ time.Duration, ok bool) {
	number, rest, hasDays := strings.Cut(text, "d")
	if !hasDays {
		d, err := time.ParseDuration(text)
		return d, err == nil
	}
	hours, err := time.ParseDuration(number + "h")
	if err != nil || strings.Trim(number, "-0123456789.") != "" || hours.Abs() > math.MaxInt64/48 {
		return 0, false
	}
	more, err := time.ParseDuration(cmp.Or(rest, "0"))
	return 24*hours + more, err == nil && more >= 0 && more < math.MaxInt64/2
}
