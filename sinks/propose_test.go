package sinks

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// Whatever JSON is in a log, the proposed file has no mistakes, and its test passes.
func TestProposedFilesWork(t *testing.T) {
	seed := rand.Uint64()
	for i := range testrun.Size(2, 60, 2000) {
		random := rand.New(rand.NewPCG(seed, uint64(i)))
		shape := randomShape(random, 0)
		var sample []waltz.Committed
		for id := range 1 + random.IntN(30) {
			data, err := json.Marshal(randomValue(random, shape))
			require.NoError(t, err)
			sample = append(sample, waltz.Committed{ID: waltz.ID(id), Header: 1, Time: firstTime, Data: data})
		}
		text, err := proposeFor(t.Context(), sample, ProposeOptions{Log: "waltz://127.0.0.1:7171", DB: "${env:REPORTS_DB:-sqlite:///tmp/x.db}", Real: i%2 == 0})
		require.NoError(t, err, "seed %d, %d: %s", seed, i, sample[0].Data)
		s, err := Parse("proposal.yaml", text, Options{})
		require.NoError(t, err, string(text))
		results, err := s.Test(t.Context(), TestOptions{Seed: 1})
		require.NoError(t, err)
		require.True(t, results[0].OK, "%s\n%s", results[0].Failure, text)
	}
}

// kinds of random values; a map is a record, and a slice a list.
var kinds = []string{"int", "id", "text", "enum", "side", "date", "time", "uuid", "float", "bool", "null", "mixed"}

func randomShape(random *rand.Rand, depth int) map[string]any {
	names := []string{"id", "account", "customer_id", "amount", "total_minor", "side", "when", "null", "type", "values", "in", "true", "Größe", "with space", "kind", "0", "of", "comment", "d", "tx", "p"}
	shape := map[string]any{}
	for range 1 + random.IntN(6) {
		name := names[random.IntN(len(names))]
		switch n := random.IntN(10); {
		case n == 0 && depth < 2:
			shape[name] = randomShape(random, depth+1)
		case n < 3 && depth < 2:
			shape[name] = []any{randomShape(random, depth+1)}
		case n == 3:
			shape[name] = []any{kinds[random.IntN(len(kinds))]}
		default:
			shape[name] = kinds[random.IntN(len(kinds))]
		}
	}
	return shape
}

func randomValue(random *rand.Rand, shape any) any {
	switch shape := shape.(type) {
	case map[string]any:
		record := map[string]any{}
		for name, s := range shape {
			if random.IntN(20) > 0 { // fields can be missing
				record[name] = randomValue(random, s)
			}
		}
		return record
	case []any:
		list := []any{}
		for range random.IntN(4) {
			list = append(list, randomValue(random, shape[0]))
		}
		return list
	case string:
		return randomScalar(random, shape)
	}
	return nil
}

func randomScalar(random *rand.Rand, kind string) any {
	switch kind {
	case "int":
		return random.Int64N(1000) - 500
	case "id":
		return random.Int64N(5)
	case "text":
		return []string{"", "it's", "a: b", "{x}", "# no", "yes", "1", "x\ny", `back\slash "quoted"`, strings.Repeat("long ", 100)}[random.IntN(10)]
	case "enum":
		return []string{"RED", "GREEN", "no", "a b"}[random.IntN(4)]
	case "side":
		return []string{"CR", "DR"}[random.IntN(2)]
	case "date":
		return fmt.Sprintf("2026-01-%02d", 1+random.IntN(28))
	case "time":
		return fmt.Sprintf("2026-01-%02dT10:00:00.5Z", 1+random.IntN(28))
	case "uuid":
		return fmt.Sprintf("6f1c2a6e-0000-4000-8000-%012d", random.IntN(5))
	case "float":
		return random.Float64()
	case "bool":
		return random.IntN(2) == 0
	case "mixed":
		return []any{1, "x", true, nil}[random.IntN(4)]
	}
	return nil
}
