package retention

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/waltz-log/waltz/internal/text/bytesize"
	"github.com/waltz-log/waltz/metadata"
)

// The smallest limits. Below them, most segments and packs would be tiny, and most readers would
// be behind the local start.
const (
	ShareMin = 1 << 20 // bytes for each partition
	AgeMin   = time.Minute
)

const (
	day    = 24 * time.Hour
	ageMax = 36500 * day
)

// ageUnits are the units of an age, the largest first. There is no "m", which could mean minutes,
// months or megabytes.
var ageUnits = []struct {
	name   string
	length time.Duration
}{{"d", day}, {"h", time.Hour}, {"min", time.Minute}}

// limit is a size, an age, or both. The zero value means no limit.
type limit struct {
	bytes int64
	age   time.Duration
}

// parseLimit reads a size, an age, both with a comma between them, or [None].
func parseLimit(text string) (limit, error) {
	if text == None {
		return limit{}, nil
	}
	var both limit
	for part := range strings.SplitSeq(text, ",") {
		one, err := parseSizeOrAge(strings.TrimSpace(part))
		if err != nil {
			return limit{}, err
		}
		if one.bytes > 0 && both.bytes > 0 || one.age > 0 && both.age > 0 {
			return limit{}, invalidf("a retention has at most one size and one age, such as 256MiB,7d. A decimal number has a point")
		}
		both.bytes += one.bytes
		both.age += one.age
	}
	return both, nil
}

// parseSizeOrAge reads a number with its unit.
func parseSizeOrAge(text string) (limit, error) {
	number := strings.TrimRightFunc(text, unicode.IsLetter)
	unit := text[len(number):]
	for _, u := range ageUnits {
		if unit != u.name {
			continue
		}
		n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
		if err != nil || n <= 0 || n > float64(ageMax/u.length) {
			break
		}
		age := time.Duration(n * float64(u.length)).Round(time.Second)
		if age < AgeMin {
			return limit{}, invalidf("a retention of %s is too short: want at least %s", text, showAge(AgeMin))
		}
		return limit{age: age}, nil
	}
	bytes, err := bytesize.Parse(text)
	if err != nil || unit == "" || bytes == 0 {
		return limit{}, invalidf("a retention is a size such as 256MiB, an age such as 7d, 36h or 90min, both as in 256MiB,7d, or %s", None)
	}
	return limit{bytes: bytes}, nil
}

// check refuses a size that is too small for a number of partitions.
func (l limit) check(partitions int) error {
	least := int64(partitions) * ShareMin
	if l.bytes > 0 && l.bytes < least {
		return invalidf("a retention of %s is too small: all partitions share it, and each needs %s, so this log needs at least %dMiB",
			bytesize.Show(l.bytes), bytesize.Show(ShareMin), least>>20)
	}
	return nil
}

// ShowLimit returns the limit of a retention for people, such as "256 MiB", "7d", "1 GiB, 1h" or "none".
func ShowLimit(r metadata.Retention) string {
	switch {
	case r.Bytes > 0 && r.Age > 0:
		return bytesize.Show(r.Bytes) + ", " + showAge(r.Age)
	case r.Bytes > 0:
		return bytesize.Show(r.Bytes)
	case r.Age > 0:
		return showAge(r.Age)
	}
	return None
}

func showAge(age time.Duration) string {
	for _, u := range ageUnits {
		if age%u.length == 0 {
			return fmt.Sprintf("%d%s", age/u.length, u.name)
		}
	}
	return strconv.FormatFloat(age.Minutes(), 'f', 2, 64) + "min"
}
