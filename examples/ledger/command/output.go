package command

import (
	"encoding/json"
	"fmt"
	"io"
	"math/big"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
)

// OutputFlag adds --output. The first format is the default.
func OutputFlag(c *cobra.Command, formats ...string) {
	c.Flags().StringP("output", "o", formats[0], "how the result is printed: "+strings.Join(formats, ", "))
	c.PreRunE = func(c *cobra.Command, _ []string) error {
		if !slices.Contains(formats, Output(c)) {
			return Usagef("--output %q: want %s", Output(c), strings.Join(formats, " or "))
		}
		return nil
	}
}

// Output returns the value of --output.
func Output(c *cobra.Command) string { return c.Flag("output").Value.String() }

// Print prints a result as JSON, or else the lines, whose tabs become aligned columns.
func Print(c *cobra.Command, result any, lines ...string) error {
	if Output(c) == "json" {
		return json.NewEncoder(c.OutOrStdout()).Encode(result)
	}
	t := tabwriter.NewWriter(c.OutOrStdout(), 0, 0, 3, ' ', 0)
	for _, line := range lines {
		fmt.Fprintln(t, line)
	}
	return t.Flush()
}

// Count formats a number with commas, such as 20,000.
func Count[T int | int64 | float64](n T) string { return humanize.Comma(int64(n)) }

// Amount formats minor units with the decimals of their currency, such as 12.34.
func Amount(minor int64, currency string) string {
	scale := ledger.Scales[currency]
	unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil)
	return new(big.Rat).SetFrac(big.NewInt(minor), unit).FloatString(scale)
}

// Progress returns a function that counts one finished part of some work. That prints a line for each fifth of it.
func Progress(to io.Writer, what string, parts int) func() {
	var done atomic.Int64
	return func() {
		if n := int(done.Add(1)); n*5/parts > (n-1)*5/parts {
			fmt.Fprintf(to, "%s %s/%s\n", what, Count(n), Count(parts))
		}
	}
}

// Latencies is a histogram. Its methods may be called concurrently.
type Latencies struct {
	mu sync.Mutex
	h  *hdrhistogram.Histogram
}

// NewLatencies returns an empty histogram.
func NewLatencies() *Latencies {
	return &Latencies{h: hdrhistogram.New(1, time.Minute.Microseconds(), 3)}
}

// Add counts one duration.
func (l *Latencies) Add(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.h.RecordValue(min(d, time.Minute).Microseconds()) // it is in the range
}

// Ms returns a percentile in milliseconds.
func (l *Latencies) Ms(percentile float64) float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return float64(l.h.ValueAtQuantile(percentile)) / 1000
}
