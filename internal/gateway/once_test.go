package gateway_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/gateway"
	"github.com/waltz-log/waltz/internal/test/trimmedlog"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestARepeatMayHaveAnyMark(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1)
	a := serve(t, log.Client(), gateway.Options{})
	names := []string{`"key":"a"`, `"request_id":"a"`, `"key":"b","request_id":"b"`}
	for id, name := range names {
		first := a.post(`{"data":5,` + name + `}`)
		require.Equal(t, fmt.Sprint(id), first.field("transaction_id"))
		require.False(t, concern.TakesLocks(&log.All(0)[id]), "a view may skip it")

		for _, mark := range []int{-1, id} {
			require.Equal(t, first.body, a.post(fmt.Sprintf(`{"data":5,%s,"high_water_mark":%d}`, name, mark)).body)
			other := a.post(fmt.Sprintf(`{"data":6,%s,"high_water_mark":%d}`, name, mark))
			code := "key-reused"
			if strings.Contains(name, "request_id") {
				code = "request-id-reused"
			}
			a.refused(other, http.StatusUnprocessableEntity, code, fmt.Sprint("transaction ", id))
		}
	}
	require.Equal(t, waltz.ID(2), a.commit(`{"data":5,"key":"b","request_id":"after a restart"}`))
	a.refused(a.post(`{"data":5,"key":"c","request_id":"b","high_water_mark":2}`), http.StatusUnprocessableEntity, "request-id-reused", "transaction 2")
	require.Equal(t, "[3,3,0]", a.post(`[{"key":"d"},{"key":"d"},{"data":5,"key":"a"}]`).field("transaction_ids"))
	require.Len(t, log.All(0), 4)
}

func TestASharedKeyIsOnlyALock(t *testing.T) {
	t.Parallel()
	a := serve(t, waltztest.New(t, 1).Client(), gateway.Options{})
	a.commit(`{"kind":"moved","key":"row"}`)
	a.refused(a.post(`{"kind":"gone","key":"row","high_water_mark":0}`), http.StatusUnprocessableEntity, "key-reused", `"shared_key":true`)

	const shared = `{"kind":"gone","key":"row","shared_key":true,"request_id":%q,"high_water_mark":%d}`
	require.Equal(t, waltz.ID(1), a.commit(fmt.Sprintf(shared, "r", 0)))
	require.Equal(t, waltz.ID(1), a.commit(fmt.Sprintf(shared, "r", 1)))
	a.refused(a.post(fmt.Sprintf(shared, "s", 0)), http.StatusConflict, "lock-conflict", "transaction 1")
	require.Equal(t, waltz.ID(2), a.commit(fmt.Sprintf(shared, "s", 1)))
}

func TestARequestIDCountsAsTwoLocks(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1)
	a := serve(t, log.Client(), gateway.Options{})
	body := func(locks int, field string) string {
		return fmt.Sprintf(`{"read":[%s"a:1"],"high_water_mark":-1,%q:"r"}`, strings.Repeat(`"a:1",`, locks-1), field)
	}
	a.refused(a.post(`[{},`+body(255, "request_id")+`]`), http.StatusRequestEntityTooLarge, "too-large", "give key instead")
	require.Empty(t, log.All(0))

	a.commit(body(254, "request_id"))
	a.commit(body(256, "key"))
}

// A gateway of 0.9.0 sends a request_id without Once.
func TestGatewaysOfBothReleasesRecognizeARepeat(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1)
	a := serve(t, log.Client(), gateway.Options{})
	log.Append(0, waltz.Transaction{Request: "old"})
	require.Equal(t, waltz.ID(0), a.commit(`{"request_id":"old","high_water_mark":-1}`))
	require.Equal(t, waltz.ID(1), a.commit(`{"request_id":"new","high_water_mark":-1}`))
	require.Equal(t, waltz.ID(1), log.Append(0, waltz.Transaction{Request: "new"}))
}

func TestALogThatDiscardsTakesKeys(t *testing.T) {
	t.Parallel()
	_, c := trimmedlog.New(t)
	a := serve(t, c, gateway.Options{})
	for range 2 {
		require.Equal(t, waltz.ID(trimmedlog.Last+1), a.commit(`{"key":"k"}`))
	}
}
