package rules_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/file"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

const entry = `{"kind":"TRANSFER","type":"PRIJEM","booked_on":"1993-03-19","amount_minor":50000,"from":-1,"to":9883,"postings":[{"account":-1,"currency":"CZK","side":"DR","amount_minor":50000},{"account":9883,"currency":"CZK","side":"CR","amount_minor":50000}]}`

// BenchmarkChanges decodes and evaluates a transaction of the ledger.
func BenchmarkChanges(b *testing.B) {
	for _, name := range []string{"balances", "daily"} {
		b.Run("sink="+name, func(b *testing.B) {
			dir := "../../../examples/reports"
			text, err := os.ReadFile(dir + "/" + name + ".yaml")
			require.NoError(b, err)
			var f file.File
			l := mistake.In(name, text)
			yamlfile.Decode(text, &f, nil, l)
			s := rules.Compile(&f, dir, l)
			require.NoError(b, l.Err())
			e := s.Evaluator()
			tx := rules.Transaction{Header: 10, Time: time.Unix(0, 0), Data: []byte(entry)}
			b.ReportAllocs()
			for b.Loop() {
				if _, err := e.Changes(tx); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
