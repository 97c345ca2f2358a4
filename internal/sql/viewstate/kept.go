package viewstate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Kept says what a version of a sink has kept of earlier versions. A table has the name that it got from
// the version that created it. The zero value means that the version has created everything itself.
type Kept struct {
	Tables map[string]int // the version that has created each kept table
	Steps  int            // the version whose [SinkPrefix] the steps have
}

// Table returns the name that a table of a version has in the database.
func (k Kept) Table(table string, version int) string {
	return SinkTable(table, cmp.Or(k.Tables[table], version))
}

// StepPrefix begins the names of the steps, indexes and clock of a version's materialized views.
func (k Kept) StepPrefix(v View) string {
	v.Version = cmp.Or(k.Steps, v.Version)
	return SinkPrefix(v)
}

// keptSteps stands for the steps in the column tables.
const keptSteps = "*"

// JoinTables returns the value of the column tables, such as "items orders orders=2 *=1".
func JoinTables(tables []string, k Kept) string {
	words := slices.Clone(tables)
	for _, table := range slices.Sorted(maps.Keys(k.Tables)) {
		words = append(words, fmt.Sprintf("%s=%d", table, k.Tables[table]))
	}
	if k.Steps != 0 {
		words = append(words, fmt.Sprintf("%s=%d", keptSteps, k.Steps))
	}
	return strings.Join(words, " ")
}

// SplitTables is the inverse of [JoinTables].
func SplitTables(stored string) (tables []string, k Kept) {
	k.Tables = map[string]int{}
	for word := range strings.FieldsSeq(stored) {
		name, number, _ := strings.Cut(word, "=")
		switch version, err := strconv.Atoi(number); {
		case err != nil:
			tables = append(tables, word)
		case name == keptSteps:
			k.Steps = version
		default:
			k.Tables[name] = version
		}
	}
	return tables, k
}

// StageBehind is the value of the column seeded in the positions of a captured sink, while the kept tables of a
// version lack changes that its other tables have.
const StageBehind = 3

// FailWhileBehind returns a query for MySQL that fails during [StageBehind], and otherwise gives null. Only there can
// readers see such a version: its views are swapped just before the kept tables' changes are committed.
func FailWhileBehind(v View) string {
	const query = "SELECT max(9223372036854775807 + new_version_is_being_published.seeded) AS waltz_guard " +
		"FROM %s_positions AS new_version_is_being_published WHERE version = %d AND seeded = %d"
	return fmt.Sprintf(query, CaptureTable(v.Name), v.Version, StageBehind)
}
