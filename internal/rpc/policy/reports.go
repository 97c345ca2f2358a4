package policy

import (
	"slices"
	"strings"
	"unicode"

	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// Report returns the need for one report of a sink or service.
func Report(source, view string) Need {
	return Need{Roles: Reports, Report: source + "/" + view}
}

// NamesReports reports whether a text is all, SINK/* or SINK/VIEW.
func NamesReports(text string) bool {
	source, view, _ := strings.Cut(text, "/")
	return text == "all" || isName(source) && (view == "*" || isName(view))
}

// isName refuses what looks like a pattern or a list, which would silently match nothing.
func isName(text string) bool {
	return text != "" && !strings.ContainsFunc(text, func(r rune) bool {
		return strings.ContainsRune("*?/,", r) || unicode.IsSpace(r) || !unicode.IsPrint(r)
	})
}

// reports is a set of reports. Each entry is a text that [NamesReports] accepts.
type reports []string

func (all reports) has(report string) bool {
	source, _, _ := strings.Cut(report, "/")
	return slices.Contains(all, "all") || slices.Contains(all, source+"/*") || slices.Contains(all, report)
}

func reportsOf(texts []yamlfile.Text, l *mistake.List) (all reports) {
	for _, t := range texts {
		if NamesReports(t.Value) {
			all = append(all, t.Value)
		} else {
			l.Add(t.At, "", "%q names no reports: want all, SINK/VIEW, SINK/*, or a list such as [seats/taken, sales/*]", t.Value)
		}
	}
	return all
}
