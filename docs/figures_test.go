package docs

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// row is a row of a table, with its first cell as its label.
type row struct {
	label string
	cells map[string]string // by the heading of their column
}

var link = regexp.MustCompile(`\[([^\]]+)\]\([^)]+\)`)

// tableRows returns the rows of all tables in a text. Of a link, they have only the text.
func tableRows(text string) []row {
	var rows []row
	var headings []string
	for line := range strings.Lines(link.ReplaceAllString(text, "$1")) {
		cells := strings.Split(line, "|")
		switch {
		case cells[0] != "":
			headings = nil
		case headings == nil:
			headings = cells
		case !strings.HasPrefix(line, "| ---"):
			r := row{label: strings.TrimSpace(cells[1]), cells: map[string]string{}}
			for i := 2; i < len(cells)-1; i++ {
				r.cells[strings.TrimSpace(headings[i])] = strings.TrimSpace(cells[i])
			}
			rows = append(rows, r)
		}
	}
	return rows
}

// measured returns the cell of the pages with the methods that has this label, in the column whose heading names
// this word. It returns "–" if the row has no such column.
func measured(t *testing.T, label, column string) string {
	var found []row
	for _, r := range tableRows(readFile(t, "performance.md") + readFile(t, "../bench/README.md")) {
		if r.label == label {
			found = append(found, r)
		}
	}
	require.Len(t, found, 1, "performance.md and bench/README.md must together have one row %q", label)

	for heading, cell := range found[0].cells {
		if strings.Contains(heading, column) {
			return cell
		}
	}
	return "–"
}

// The README may leave out a figure in brackets.
func TestTheREADMEHasTheMeasuredRates(t *testing.T) {
	text, _ := section(t, readme, "Speed and limits")
	rows := tableRows(text)
	require.NotEmpty(t, rows)

	for _, r := range rows {
		for database, cell := range r.cells {
			whole := measured(t, r.label, database)
			first, _, _ := strings.Cut(whole, " (")
			require.Contains(t, []string{whole, first}, cell, "%s, on %s", r.label, database)
		}
	}
}

func TestTheREADMEHasTheMeasuredTimesOfMake(t *testing.T) {
	times := regexp.MustCompile("(`make \\w+`) (?:then )?takes about (\\d+)").FindAllStringSubmatch(readFile(t, readme), -1)
	require.Len(t, times, 2)

	for _, stated := range times {
		require.Equal(t, measured(t, stated[1], "minutes"), stated[2], stated[1])
	}
}
