//go:build compat

package compat

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz"
)

// A release stores a trace context as it comes, and its readers notice nothing of it.
func TestTraceContextsMeetARelease(t *testing.T) {
	eachBaseline(t, checkTraceContexts, func(t *testing.T, old, _ *release) {
		address := dbtest.FreeAddress(t)
		log, server := "waltz://"+address, start(t, old.waltz(t), "dev", "--dir", t.TempDir(), "--listen", address)
		var client *waltz.Client
		server.until(t, func(ctx context.Context) (err error) {
			client, err = waltz.Dial(ctx, log, waltz.Options{})
			return err
		})
		defer func() { require.NoError(t, client.Close()) }()
		const data = `{"Seat":"A1"}`
		want := waltz.TraceContext{TraceID: [16]byte{1, 15: 2}, SpanID: [8]byte{3, 7: 4}}
		id, err := client.Append(patient(t), 0, waltz.Transaction{
			Header: waltz.NewKind[any]("booked").Header, Key: "order-1", Data: []byte(data),
			Locks: append([]waltz.Lock{waltz.LockName("seat").Text("A1").Write()}, want.Locks()...),
		})
		require.NoError(t, err)

		fetched, err := client.Fetch(patient(t), 0, []waltz.ID{id})
		require.NoError(t, err)
		got, _ := fetched[0].TraceContext()
		require.Equal(t, want, got)

		var read struct{ Transactions []record }
		require.NoError(t, json.Unmarshal([]byte(run(t, old.waltz(t), "log", "read", "--log", log, "--partition", "0", "-o", "json")), &read))
		require.Len(t, read.Transactions, 1)
		require.Equal(t, []string{"order-1", data}, []string{read.Transactions[0].Key, read.Transactions[0].Data})

		seats := startService(t, old.application(t, "seats"), log, newSQLite(t))
		require.JSONEq(t, "1", seats.get("/seats/A1"))
	})
}
