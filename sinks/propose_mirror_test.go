package sinks

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// For changes of rows, each table whose key can be guessed gets a mirror.
func TestProposeMirrors(t *testing.T) {
	for _, form := range []string{`{"table":%q,%s}`, `{"schema":{},"payload":{"source":{"table":%q},%s}}`} {
		var lines []string
		for _, c := range [][2]string{
			{"Customers", `"op":"c","after":{"CustomerId":1,"Full Name":"Ada","note":null,"rep_id":1,"tags":["x"]}`},
			{"Customers", `"op":"c","after":{"CustomerId":2,"Full Name":"Bob","note":"new","rep_id":1,"tags":{"a":1}}`},
			{"Customers", `"op":"d","before":{"CustomerId":1}`},
			{"likes", `"op":"c","after":{"customer_id":2,"item_id":"tea"}`},
			{"visits", `"op":"c","after":{"customer_id":2}`},
			{"visits", `"op":"c","after":{"customer_id":2}`},
		} {
			lines = append(lines, fmt.Sprintf(form, c[0], c[1]))
		}
		sample, names := logOf(lines...)
		p := proposed(t, sample, names, false)
		p.passesItsTest()
		require.Equal(t, []string{"customer_id full_name note rep_id tags", `2 Bob new 1 {"a":1}`}, p.rebuild(sample), p.text)
		require.Contains(t, p.text, "key: [customer_id, item_id]")
		require.Contains(t, p.text, "could not be guessed: visits")
		require.NotContains(t, p.text, "Ada")
	}
}
