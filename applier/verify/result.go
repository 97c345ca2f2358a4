package verify

import (
	"errors"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/rowdiff"
	"github.com/waltz-log/waltz/internal/text/plural"
	"github.com/waltz-log/waltz/waltz"
)

// ErrDiffers means that a view's tables are not what its handlers make of the log.
var ErrDiffers = errors.New("the view differs from the log")

// DifferencesMax is how many rows of a table a result describes: 20. It counts all of them.
const DifferencesMax = rowdiff.ExamplesMax

// Result is what a verification has found. It may have values of rows.
type Result struct {
	View    string  `json:"view"`
	Marks   []Mark  `json:"marks"`    // of the state that was compared
	LeftOut int     `json:"left_out"` // dead letters, open or discarded, which the replay has skipped
	Tables  []Table `json:"tables"`
	// LiveOnly names the tables of the view's schema that were not compared, because the migrations don't create them.
	// It is empty for a service.
	LiveOnly []string `json:"live_only,omitempty"`
	// Unresolved names the earlier differences that waltz status keeps, because this verification has not compared
	// their tables or columns. It is set only if the verdict was recorded.
	Unresolved []string `json:"unresolved,omitempty"`
	// NotRecorded says why the verdict could not be stored, as on a standby or with a role that may only read.
	NotRecorded string `json:"not_recorded,omitempty"`

	forgettable bool // Options.ForgetOmitted would clear one of them
}

// Mark is the high-water mark of one partition.
type Mark struct {
	Partition waltz.Partition `json:"partition"`
	ID        waltz.ID        `json:"id"`
}

// Table compares one live table with the replay. A table without a primary key has only missing and surplus rows.
type Table struct {
	Name        string   `json:"name"`
	Rows        int64    `json:"rows"`                // in the live table
	Missing     int64    `json:"missing"`             // only the replay has them
	Surplus     int64    `json:"surplus"`             // only the live table has them
	Different   int64    `json:"different"`           // both have their keys
	Differences []string `json:"differences"`         // the first ones, for people; none if the tables are equal
	Unchecked   []string `json:"unchecked,omitempty"` // columns that are omitted, or that the migrations don't create
}

// Err returns an [ErrDiffers] that names the tables, or nil if all are equal.
func (r *Result) Err() error {
	var names []string
	for _, t := range r.Tables {
		if len(t.Differences) > 0 {
			names = append(names, t.Name)
		}
	}
	if names == nil {
		return nil
	}
	return fmt.Errorf("%w, in %s: rebuild it in a new schema or database, or a service with a higher version", ErrDiffers, strings.Join(names, ", "))
}

// String returns the result for people, with a line for each table and each difference.
func (r *Result) String() string {
	var transactions int64
	for _, m := range r.Marks {
		transactions += int64(m.ID) + 1
	}

	var b strings.Builder
	fmt.Fprintf(&b, "view %s: replayed %s", r.View, plural.Count(transactions, "transaction"))
	if r.LeftOut > 0 {
		fmt.Fprintf(&b, ", without %s", plural.Count(r.LeftOut, "dead letter"))
	}
	for _, t := range r.Tables {
		t.write(&b)
	}
	if len(r.LiveOnly) > 0 {
		fmt.Fprintf(&b, "\n  not compared, and only in the live database: %q", r.LiveOnly)
	}

	if len(r.Unresolved) > 0 {
		remedy := "verify with the release whose migrations create those tables and all their columns"
		if r.forgettable {
			remedy = "if what you omit does not follow from the log, verify once with Options.ForgetOmitted"
		}
		fmt.Fprintf(&b, "\nwaltz status keeps the earlier differences in %q, which were not compared fully: %s", r.Unresolved, remedy)
	}
	if r.NotRecorded != "" {
		fmt.Fprintf(&b, "\nwaltz status does not know this result: %s", r.NotRecorded)
	}
	return b.String()
}

func (t Table) write(b *strings.Builder) {
	if len(t.Differences) == 0 {
		fmt.Fprintf(b, "\n  ok     %s: %s", t.Name, plural.Count(t.Rows, "row"))
	} else {
		fmt.Fprintf(b, "\n  WRONG  %s: %s", t.Name, rowdiff.Result{Missing: t.Missing, Surplus: t.Surplus, Different: t.Different})
	}
	if len(t.Unchecked) > 0 {
		fmt.Fprintf(b, "; not compared: %s", strings.Join(t.Unchecked, ", "))
	}
	for _, difference := range t.Differences {
		fmt.Fprintf(b, "\n         %s", difference)
	}
}
