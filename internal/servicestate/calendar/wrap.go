package calendar

import (
	"fmt"
	"strconv"
	"strings"
)

// withoutWraps replaces each range that wraps, such as 22-1, by a list of its values. Versions of
// the library disagree on such ranges, but all releases must compute the same instants.
func withoutWraps(expression string) (string, error) {
	texts := strings.Fields(expression)
	if len(texts) != len(fields) { // a word such as @daily, or a mistake that the library reports
		return expression, nil
	}

	for i, f := range fields {
		var items []string
		for item := range strings.SplitSeq(texts[i], ",") {
			values, err := f.unwrap(item)
			if err != nil {
				return "", err
			}
			items = append(items, values...)
		}
		if len(items) == 0 {
			return "", fmt.Errorf("%q names no %s", texts[i], f.name)
		}
		texts[i] = strings.Join(items, ",")
	}
	return strings.Join(texts, " "), nil
}

// unwrap returns the values of a range that wraps, and any other item as it is. It keeps the
// mistakes that [Calendar.Check] reports, because released programs have them.
func (f field) unwrap(item string) ([]string, error) {
	span, stepText, hasStep := strings.Cut(item, "/")
	first, last, hasEnd := strings.Cut(span, "-")
	if hasStep && !hasEnd {
		last = strconv.Itoa(f.high)
	}
	if !hasStep {
		stepText = "1"
	}

	// A text that is no value counts as 0, and the library reports it.
	start, _ := f.value(first)
	end, endExists := f.value(last)
	step, _ := strconv.Atoi(stepText)
	_, notANumber := strconv.Atoi(last)
	endsAtZero := notANumber == nil && end == 0 // accepted even for days and months
	wraps := start > end && (endExists || endsAtZero) && step > 0
	if !wraps {
		return []string{item}, nil
	}

	size := f.high - f.low + 1
	count := end + size - start + 1
	if step > 1 && count >= 0 && step >= count {
		return nil, fmt.Errorf("the step in %q is not less than its range", item)
	}

	var values []string
	for n := start; n <= end+size; n += step {
		values = append(values, strconv.Itoa(f.low+(n-f.low)%size))
	}
	return values, nil
}
