package app

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/xslices"
)

// historyPrinter prints each step at once, also as JSON, so that a long history needs no memory.
type historyPrinter struct {
	out     io.Writer
	json    bool
	version int
	onlyRow bool // the one step stands for the row after it

	hasEvents bool // also those that are not printed
	printed   int
	row       *map[string]string // after the last printed step
}

// stepTime has the precision of the log, so that --at with a step's time includes the step.
const stepTime = "2006-01-02T15:04:05.000000Z"

const stepsBegin = `{"steps":[`

func (h *historyPrinter) step(s *service.Step[map[string]string]) error {
	if !h.json {
		h.printed++
		h.row = s.After
		_, err := fmt.Fprintf(h.out, "%-8s  %s  %-10s  %s  %s\n", s.Position, s.Position.Time.Format(stepTime), s.Kind, changesOf(s), s.Cause)
		return err
	}

	data, err := json.Marshal(s)
	if err != nil { // another codec may have values that JSON lacks
		s.Event = nil
		data, _ = json.Marshal(s)
	}
	separator := ","
	if h.printed++; h.printed == 1 {
		separator = stepsBegin
	}
	_, err = fmt.Fprintf(h.out, "%s%s", separator, validJSON(data))
	return err
}

// end prints the result of the comparison with the table.
func (h *historyPrinter) end(problem error) error {
	text := h.verdict(problem)
	if h.json {
		text = `],"ok":true}` + "\n"
		if problem != nil {
			reason, _ := json.Marshal(problem.Error()) // a string can't fail
			text = fmt.Sprintf(`],"ok":false,"error":%s}`+"\n", reason)
		}
		if h.printed == 0 {
			text = stepsBegin + text
		}
	}
	_, err := io.WriteString(h.out, text)
	return err
}

func (h *historyPrinter) verdict(problem error) (text string) {
	if h.onlyRow && h.row != nil {
		text = "the row was: " + cellsOf(*h.row, slices.Sorted(maps.Keys(*h.row))) + "\n"
	} else if h.onlyRow {
		text = "there was no such row\n"
	} else if h.printed == 0 && h.hasEvents {
		text = "the row has only earlier events\n"
	}
	if h.version > 1 {
		text += fmt.Sprintf("these are the values of Version %d; earlier versions may have shown others\n", h.version)
	}

	switch {
	case problem != nil:
		return text + "this is uncertain\n"
	case !h.hasEvents:
		return "no event has changed this row, and the table does not have it\n"
	}
	return text + "the table agrees with this history\n"
}

func changesOf(s *service.Step[map[string]string]) (text string) {
	switch {
	case s.Void:
		return "void"
	case s.DeadLetter:
		return "not applied: a dead letter"
	case s.Pending:
		return "not applied yet"
	case s.Before == nil && s.After != nil:
		text = "created: " + cellsOf(*s.After, s.Changed)
	case s.Before != nil && s.After == nil:
		text = "deleted"
	default:
		text = xslices.Join(s.Changed, ", ", func(name string) string {
			return name + " " + cellOf(*s.Before, name) + " -> " + cellOf(*s.After, name)
		})
	}

	text = cmp.Or(text, "no change")
	if s.Doubt != "" {
		text += " (uncertain)"
	}
	return text
}

func cellsOf(row map[string]string, names []string) string {
	return xslices.Join(names, ", ", func(name string) string { return name + " " + cellOf(row, name) })
}

var plainValue = regexp.MustCompile(`^[\w.:+@-]+$`)

// cellOf quotes every value that could pass for another part of the output.
func cellOf(row map[string]string, name string) string {
	value, isSet := row[name]
	switch {
	case !isSet:
		return "null"
	case value == "null" || !plainValue.MatchString(value):
		return strconv.Quote(value)
	}
	return value
}
