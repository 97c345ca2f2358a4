package gateway_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/gateway"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

var paid = waltz.NewKind[int]("paid")

// pay appends three payments, each to an account of its own.
func pay(t *testing.T, c *waltz.Client) {
	require.NoError(t, c.DeclareKinds(t.Context(), "paid"))
	for i := range 3 {
		lock := waltz.LockName("account").ID(uint64(i)).Append()
		fill(t, c, 0, []waltz.Transaction{{Header: paid.Header, Key: fmt.Sprint("pay-", i), Data: fmt.Append(nil, i), Locks: []waltz.Lock{lock}}})
	}
}

func declareVoid(t *testing.T, c *waltz.Client, id waltz.ID) {
	found, err := c.Fetch(t.Context(), 0, []waltz.ID{id})
	require.NoError(t, err)
	require.NoError(t, c.DeclareKinds(t.Context(), void.Kind))
	fill(t, c, 0, []waltz.Transaction{void.Transaction(&found[0], "paid", "paid twice", "ada")})
}

const voidByRecord3 = `"void":\{"record_id":3,"time":"[^"]+","reason":"paid twice","by":"ada"\}`

func TestEveryReadMarksAVoidTransaction(t *testing.T) {
	c := waltztest.New(t, 1).Client()
	a := serve(t, c, gateway.Options{})
	pay(t, c)
	require.NotContains(t, a.get(transactions+"/1").body, "void")

	declareVoid(t, c, 1)

	for _, query := range []string{"/1", "/1?data=none", "", "?to=1", "?order=desc", "?order=desc&to=1&limit=1", "?key=pay-1", "?lock=account:1", "?kind=paid&data=none"} {
		require.Regexp(t, `"key":"pay-1",`+voidByRecord3, a.get(transactions+query).body, query)
		require.NotRegexp(t, `"key":"pay-[02]","void"`, a.get(transactions+query).body, query)
	}
	for _, path := range []string{feedPath + "?from=0&key=pay-1", feedPath + "?from=1&data=none", "/v1/feed?from=start&lock=account:1"} {
		require.Regexp(t, `"key":"pay-1",`+voidByRecord3, a.stream(path).until("").data, path)
	}
}

func TestTheRepeatOfAVoidTransactionIsRefused(t *testing.T) {
	c := waltztest.New(t, 1).Client()
	a := serve(t, c, gateway.Options{})
	bodies := []string{`{"kind":"paid","data":1,"key":"a"}`, `{"kind":"paid","data":2,"request_id":"b"}`, `{"kind":"paid","data":3,"key":"c"}`}
	for _, body := range bodies {
		a.commit(body)
	}

	declareVoid(t, c, 0)
	declareVoid(t, c, 1)

	a.refused(a.post(bodies[0]), http.StatusUnprocessableEntity, "void", "transaction 0")
	a.refused(a.post(bodies[1]), http.StatusUnprocessableEntity, "void", "transaction 1")
	require.Equal(t, waltz.ID(2), a.commit(bodies[2]))
	require.Equal(t, waltz.ID(5), a.commit(`{"kind":"paid","data":1,"key":"new"}`))
}

func TestAFeedSaysWhenATransactionBecomesVoid(t *testing.T) {
	c := waltztest.New(t, 1).Client()
	a := serve(t, c, gateway.Options{})
	pay(t, c)
	paths := []string{feedPath + "?from=0&kind=paid", feedPath + "?from=0&key=pay-1&data=none", "/v1/feed?from=start"}
	var feeds []*events
	for _, path := range paths {
		feed := a.stream(path)
		require.NotContains(t, feed.until("").data, "void")
		feeds = append(feeds, feed)
	}

	declareVoid(t, c, 1)

	for i, feed := range feeds {
		told := feed.until("void")
		require.Regexp(t, `^\{"partition":0,"transaction_id":1,`+voidByRecord3, told.data)

		// Another gateway has nothing in memory.
		resumed := serve(t, c, gateway.Options{}).stream(paths[i], "Last-Event-ID", told.id)
		require.Equal(t, told.data, resumed.until("void").data)
		require.NoError(t, resumed.Close())
	}
}

func TestTheHashOfALockFindsItsTransactions(t *testing.T) {
	c := waltztest.New(t, 1).Client()
	a := serve(t, c, gateway.Options{})
	pay(t, c)

	var hashes []string
	require.NoError(t, json.Unmarshal([]byte(a.get(transactions+"/1").field("lock_hashes")), &hashes))

	hash := fmt.Sprintf("%016x", waltz.LockName("account").ID(1).Hash())
	require.Contains(t, hashes, hash)
	ids, _ := a.pages("lock=" + hash)
	require.Equal(t, []waltz.ID{1}, ids)
}
