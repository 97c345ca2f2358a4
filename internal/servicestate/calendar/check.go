package calendar

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"
)

// field is one of the five fields of an expression.
type field struct {
	name      string
	low, high int
	words     string // stand for the values from low on
}

// The places of some fields.
const dayField, monthField, weekdayField = 2, 3, 4

var fields = [...]field{
	{"minute", 0, 59, ""},
	{"hour", 0, 23, ""},
	{"day", 1, 31, ""},
	{"month", 1, 12, "JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC"},
	{"weekday", 0, 7, "SUN MON TUE WED THU FRI SAT"},
}

// Check returns an error if the expression names a time that does not exist. [Parse] accepts such an
// expression, because released programs have it. It skips the mistake, or takes another value.
func (c *Calendar) Check() error {
	texts := strings.Fields(c.Expression)
	if len(texts) != len(fields) { // a word such as @daily
		return nil
	}
	for i, text := range texts {
		for item := range strings.SplitSeq(text, ",") {
			if err := fields[i].check(item); err != nil {
				return err
			}
		}
	}
	return c.checkDates(texts)
}

// value reads one number or name.
func (f field) value(text string) (int, bool) {
	if i := slices.Index(strings.Fields(f.words), strings.ToUpper(text)); i >= 0 {
		return f.low + i, true
	}
	n, err := strconv.Atoi(text)
	return n, err == nil && n >= f.low && n <= f.high
}

// check checks one item of a list.
func (f field) check(item string) error {
	span, step, _ := strings.Cut(item, "/")
	if span == "*" || span == "?" || strings.HasPrefix(strings.ToUpper(span), "L") {
		return nil
	}
	var ends []int
	for text := range strings.SplitSeq(span, "-") {
		n, ok := f.value(text)
		if !ok {
			return fmt.Errorf("there is no %s %q: want %d to %d", f.name, text, f.low, f.high)
		}
		ends = append(ends, n)
	}
	if f == fields[weekdayField] && countsSundayTwice(ends, step) {
		return fmt.Errorf("the step in %q counts Sunday twice: list the weekdays", item)
	}
	return nil
}

// countsSundayTwice reports whether a step goes wrong in a range of weekdays that wraps. The week of an
// expression has both 7 and 0, so each value after 7 is a day early.
func countsSundayTwice(ends []int, step string) bool {
	stride, _ := strconv.Atoi(step) // Parse has checked it
	if slices.IsSorted(ends) || stride <= 1 {
		return false
	}
	day := ends[0]
	for day <= 7 {
		day += stride
	}
	return day-8 <= ends[1]
}

// checkDates finds a single day that is in none of the months, and a single month that has none of the days.
func (c *Calendar) checkDates(texts []string) error {
	for item := range strings.SplitSeq(texts[dayField], ",") {
		if _, single := fields[dayField].value(item); !single {
			continue
		}
		spec, err := parseSpec("0 0 " + item + " " + texts[monthField] + " *")
		if err != nil {
			return err
		}
		if never(spec) {
			return fmt.Errorf("none of the months has a day %s: remove the day; for the last day of a month, write L", item)
		}
	}
	for item := range strings.SplitSeq(texts[monthField], ",") {
		month, single := fields[monthField].value(item)
		if !single {
			continue
		}
		spec := *c.spec
		spec.Month = 1 << month
		if never(&spec) {
			return errors.New(time.Month(month).String() + " has none of the days, so nothing would run in that month: remove the month; for the last day of a month, write L")
		}
	}
	return nil
}

func never(spec *cron.SpecSchedule) bool { return spec.Next(time.Unix(0, 0).UTC()).IsZero() }
