package compat

import (
	"fmt"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

const partitions = 2

// record is a transaction, as waltz log read shows it.
type record struct {
	ID              int64 `json:"transaction_id"`
	Header          int32
	Time, Key, Data string
}

// records returns all records of a log. Each partition must have some.
func (f *fixture) records(log string) (all []record) {
	f.t.Helper()
	for p := range partitions {
		all = append(all, f.read(log, "--partition", fmt.Sprint(p))...)
	}
	return all
}

func (f *fixture) read(log string, flags ...string) []record {
	f.t.Helper()
	out := f.waltz(append([]string{"log", "read", "--log", log, "-o", "json"}, flags...)...)
	read := decode[struct{ Transactions []record }](f.t, out).Transactions
	require.NotEmpty(f.t, read)
	return read
}

// append appends to partition 0, unless the flags name another, and returns the transaction's ID.
func (f *fixture) append(kind, data string, flags ...string) string {
	f.t.Helper()
	args := []string{"log", "append", "--log", f.log, "--partition", "0", "--kind", kind, "-o", "json", data}
	return fmt.Sprint(decode[record](f.t, f.waltz(append(args, flags...)...)).ID)
}

// pay appends the nth payment, with a kind, a key and a lock. Payments alternate between partitions.
func (f *fixture) pay(n int) {
	f.t.Helper()
	f.append("paid", fmt.Sprintf(`{"n":%d}`, n), "--partition", fmt.Sprint(n%partitions),
		"--key", fmt.Sprint("payment-", n), "--write", fmt.Sprint("account:", n), "--hwm", fmt.Sprint(n/partitions-1))
}

func (f *fixture) declareVoid(id string) {
	f.t.Helper()
	f.waltz("log", "void", "--log", f.log, "--partition", "0", "--id", id, "--reason", "test", "--yes")
}

// exceedRetention appends 40 transactions to partition 0, which is more than a log of 2 MiB keeps.
func (f *fixture) exceedRetention() {
	f.t.Helper()
	ctx := patient(f.t)
	client, err := waltz.Dial(ctx, f.log, waltz.Options{})
	require.NoError(f.t, err)
	defer client.Close()

	for n := range 40 {
		_, err := client.Append(ctx, 0, waltz.Transaction{Data: fmt.Append(nil, n, strings.Repeat("x", 64<<10))})
		require.NoError(f.t, err)
	}
}
