package sinks

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// Whatever JSON is in a log, the proposed file has no mistakes and no warnings, its test passes, and
// it applies the whole sample, with the same result on each database.
func TestProposedFilesWork(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	for seed := range testrun.Size(18, 60, 5000) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			random := randomJSON{rand.New(rand.NewPCG(uint64(seed), 0))}
			lines := random.log(t)
			t.Log(strings.Join(lines, "\n"))
			sample, names := logOf(lines...)
			if random.IntN(4) == 0 {
				names = nil
			}
			real := random.IntN(2) == 0
			p := proposed(t, sample, names, real)
			p.passesItsTest()
			rows := p.rebuild(sample)
			require.Greater(t, len(rows), 1, "the table has rows:\n%s", p.text)
			switch seed % 6 {
			case 0:
				require.ElementsMatch(t, rows, p.on(servers.PostgreSQL(t).NewDatabase(t)).rebuild(sample), p.text)
			case 1:
				require.ElementsMatch(t, rows, p.on(servers.MariaDB(t).NewDatabase(t)).rebuild(sample), p.text)
			}
			require.True(t, real || !strings.Contains(p.text, "example.org"), p.text)
		})
	}
}

// randomJSON draws shapes and their values. In a shape, a map is a record, a slice is a list, and a
// text names a set of scalars.
type randomJSON struct{ *rand.Rand }

func pick[T any](r randomJSON, all ...T) T { return all[r.IntN(len(all))] }

// log returns lines for logOf.
func (r randomJSON) log(t *testing.T) (lines []string) {
	shape := r.record(0)
	for range 1 + r.IntN(3) {
		kind := pick(r, "ordered", "moved", "Order.Placed", "null", "größe:1", "a'b#", "type", "${env:X}", "waltz_x")
		if r.IntN(2) == 0 {
			shape = r.record(0)
		}
		missing := pick(r, 3, 20, 1000)
		for range 1 + r.IntN(12) {
			data, err := json.Marshal(r.value(shape, missing))
			require.NoError(t, err)
			lines = append(lines, kind+" "+string(data))
		}
	}
	return lines
}

func (r randomJSON) record(depth int) map[string]any {
	shape := map[string]any{}
	if r.IntN(3) == 0 { // something to add up
		shape[pick(r, "account", "customer_id", "order-id", "Item", "waltz_x_id", "1 id")] = pick(r, "id", "id", "text", "uuid")
		shape[pick(r, "amount", "Net Amount", "changes count", "price")] = pick(r, "int", "money", "money text", "odd number")
		shape[pick(r, "side", "in", "currency", "type")] = pick(r, "side", "code", "text")
	}
	for range r.IntN(5) {
		name := pick(r, "id", "account", "amount", "when", "null", "type", "values", "in", "true", "Größe", "with space", "kind", "0", "of",
			"comment", "d", "tx", "p", "a.b", "a", "b", "@timestamp", "", "x: y", "day", "-", "if", "before", "no", "c1@example.org")
		switch n := r.IntN(12); {
		case n < 2 && depth < 3:
			shape[name] = r.record(depth + 1)
		case n < 4 && depth < 3:
			shape[name] = []any{r.record(depth + 1)}
		case n == 4 && depth < 3:
			row := r.record(depth + 1)
			shape["before"], shape["after"] = row, row
		case n == 5:
			shape[name] = []any{pick[any](r, r.scalars(), []any{r.scalars()}, []any{r.record(3)})}
		default:
			shape[name] = r.scalars()
		}
	}
	return shape
}

func (r randomJSON) scalars() string {
	return pick(r, "int", "id", "text", "code", "side", "date", "time", "uuid", "float", "money", "money text", "odd number", "bool", "null", "mixed")
}

// value draws a value of a shape. One of so many fields is missing, and one is null.
func (r randomJSON) value(shape any, missing int) any {
	switch shape := shape.(type) {
	case map[string]any:
		record := map[string]any{}
		for _, name := range slices.Sorted(maps.Keys(shape)) {
			if n := r.IntN(2 * missing); n == 0 {
				record[name] = nil
			} else if n > 1 {
				record[name] = r.value(shape[name], missing)
			}
		}
		return record
	case []any:
		list := make([]any, r.IntN(8))
		for i := range list {
			if r.IntN(10*missing) > 0 {
				list[i] = r.value(shape[0], missing)
			}
		}
		return list
	}
	return r.scalar(shape.(string))
}

func (r randomJSON) scalar(set string) any {
	switch set {
	case "int":
		return r.Int64N(1000) - 500
	case "id":
		return pick(r, 0, 1, 2, -9223372036854775808)
	case "text":
		return pick(r, "", "it's", "a: b", "{x}", "# no", "yes", "007", "1.50", "~", " x ", "&a", "${env:X}", "Köln 😀", `back\slash "quoted"`, "c1@example.org",
			pick(r, "x\ny", "\x00\x1b\u2028", strings.Repeat("long ", 100), "null", "none", "-", "-x", "0x10", "1e3", "2026-13-45"))
	case "code":
		return pick(r, "RED", "order.placed", "no", "a:b", "True")
	case "side":
		return pick(r, "CR", "DR")
	case "date":
		return fmt.Sprintf("2026-01-%02d", 1+r.IntN(28))
	case "time":
		return pick(r, "2026-01-01T10:00:00.123456789Z", "2026-01-01T23:00:00-05:00", "2026-01-02T00:00:00Z", pick(r, "2026-01-01 10:00:00", "0000-01-01T00:00:00Z"))
	case "uuid":
		return fmt.Sprintf("6F1c2a6e-0000-4000-8000-%012d", r.IntN(5))
	case "float":
		return r.Float64()
	case "money":
		return float64(r.IntN(200_000_000)-1000) / 100
	case "money text":
		return fmt.Sprintf("%d.%02d", r.IntN(100)-10, r.IntN(100))
	case "odd number":
		return pick[json.Number](r, "3.0", "1.2E7", "5e-3", "-0", "7", pick[json.Number](r, "9223372036854775807", "123456789012345678901234567890", "1e999", "0.30000000000000004"))
	case "bool":
		return r.IntN(2) == 0
	case "mixed":
		return pick[any](r, 1, "x", true, nil, []int{1}, map[string]int{"a": 1})
	}
	return nil
}
