package gateway_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/gateway"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

const seat waltz.LockName = "seat"

func TestLocksAreThoseOfGo(t *testing.T) {
	log := waltztest.New(t, 1)
	a := serve(t, log.Client(), gateway.Options{})
	for written, lock := range map[string]waltz.LockID{
		`"seat:1"`:                    seat.ID(1),
		`"seat:-1"`:                   seat.Int(-1),
		`"seat:18446744073709551614"`: seat.ID(math.MaxUint64 - 1),
		`"seat:A1"`:                   seat.Text("A1"),
		`"seat:a:\u00e9"`:             seat.Text("a:é"),
		`"seat:\"1\""`:                seat.Text("1"),
		`"seat:\"\""`:                 seat.Text(""),
		`{"text":"2","name":"a:b"}`:   waltz.LockName("a:b").Text("2"),
		`{"name":"seat","number":3}`:  seat.ID(3),
		`{"name":"seat","number":"-9007199254740993"}`: seat.Int(-9007199254740993),
	} {
		winner := log.Append(0, waltz.Transaction{Locks: []waltz.Lock{lock.Append()}})
		for _, mode := range []string{"read", "write"} {
			got := a.post(fmt.Sprintf(`{%q:[%s],"high_water_mark":%d,"stamp":"0"}`, mode, written, winner-1))
			a.refused(got, 409, "lock-conflict", "decide again")
			require.Equal(t, winner.String(), got.field("transaction_id"))
		}
		for mode, mark := range map[string]waltz.ID{"read": winner, "append": waltz.None} {
			id := a.commit(fmt.Sprintf(`{%q:[%s],"high_water_mark":%d,"stamp":"0"}`, mode, written, mark+waltz.ID(len(log.All(0)))-winner-1))
			require.Equal(t, mode == "append", log.All(0)[id].Took(lock), written)
		}
	}
	log.FailNextAppend(&waltz.StaleError{Floor: 7})
	got := a.post(`{"read":["a:1"],"high_water_mark":-1}`)
	a.refused(got, 409, "stale", "transaction 7")
	require.Equal(t, "7", got.field("transaction_id"))
}

func TestStoresTheData(t *testing.T) {
	log := waltztest.New(t, 1)
	a := serve(t, log.Client(), gateway.Options{})
	for body, want := range map[string]string{
		`{}`:            "",
		`{"data":null}`: "null",
		`{"data":"x"}`:  `"x"`,
		"\ufeff{\r\n \"data\" : {\"b\" : [ 1.0, 18446744073709551615 ],\r\n\t\"a\":\"\\u00e9 \\\" <\"},\"key\":\"\"}\r\n": `{"b":[1.0,18446744073709551615],"a":"\u00e9 \" <"}`,
		`{"data_text":"a\n\u00e9"}`:        "a\né",
		`{"data_b\u0061se64":"/wAB\/w=="}`: "\xff\x00\x01\xff",
	} {
		id := a.commit(body)
		require.Equal(t, want, string(log.All(0)[id].Data), body)
	}
	require.Equal(t, 200, a.open(http.MethodPost, transactions, `{"header":-7,"kind":null,"write":null,"read":[{"name":"a","text":"x","number":null}],"high_water_mark":-1}`).StatusCode)
	require.Equal(t, waltz.Header(-7), log.All(0)[6].Header)
}

func TestRefusesMistakes(t *testing.T) {
	log := waltztest.New(t, 1)
	a := serve(t, log.Client(), gateway.Options{})
	for body, want := range map[string]string{
		``:                             "the body is empty",
		`[]`:                           "the array is empty",
		`7`:                            "want a transaction",
		`{}{}`:                         "as an array",
		`{"data":{"a":}}`:              `not JSON`,
		`[{},`:                         "not JSON",
		`{"data":1,}`:                  "not JSON",
		"{\"key\":\"\xff\"}":           "UTF-8",
		`{"writes":["a:1"]}`:           `did you mean`,
		`{"hwm":1}`:                    `high_water_mark`,
		`{"write":["a:1"],"write":[]}`: "twice",
		`{"write":["a:1"]}`:            "locks need high_water_mark",
		`{"append":["a:1"]}`:           "locks need high_water_mark",
		`{"read":["a:1"],"high_water_mark":null}`:    "locks need high_water_mark",
		`{"key":"k","shared_key":true}`:              "needs high_water_mark",
		`{"shared_key":1}`:                           "want true or false",
		`{"request_id":""}`:                          "request_id: it has 0 bytes",
		`{"high_water_mark":-2}`:                     "at least -1",
		`{"high_water_mark":1.5}`:                    "whole number",
		`{"high_water_mark":"1"}`:                    `high_water_mark: want a number, not "1"`,
		`{"high_water_mark":5}`:                      "beyond the end of the log",
		`{"high_water_mark":5,"request_id":"r"}`:     "beyond the end of the log",
		`{"write":"a:1"}`:                            "an array of locks",
		`{"write":[1]}`:                              "want a lock",
		`[{},{"write":["a"]}]`:                       `[1]: write: "a": want NAME:NUMBER`,
		`{"write":["a:99999999999999999999"]}`:       `NAME:"TEXT"`,
		`{"write":["a:\"b"]}`:                        "closing quote",
		`{"write":[{"name":"a"}]}`:                   "want a lock as",
		`{"write":[{"name":"a","id":1}]}`:            `unknown field "id"`,
		`{"write":[{"name":"a","text":1}]}`:          "text: want a string",
		`{"write":[{"name":"a","number":1e3}]}`:      "whole number",
		`{"kind":"12"}`:                              "looks like a number",
		`{"kind":"waltz.void"}`:                      "only waltz log void",
		`{"kind":12}`:                                "field header",
		`{"kind":"a","header":1}`:                    "either kind or header",
		`{"header":2147483648}`:                      "to 2147483647",
		`{"data":1,"data_text":""}`:                  "only one of",
		`{"data_base64":"_-"}`:                       "standard alphabet",
		`{"key":"` + strings.Repeat("k", 256) + `"}`: "256 bytes",
	} {
		a.refused(a.post(body), 400, "invalid", want)
	}
	a.refused(a.post(`{}`, "Idempotency-Key", "k"), 400, "invalid", "request_id")
	a.refused(a.post(`{}`, "Content-Encoding", "gzip"), 415, "unsupported-media-type", "uncompressed")
	a.refused(a.post(`[`+strings.Repeat("{},", 10_000)+`{}]`), 413, "too-large", "more than 10000")
	a.refused(a.post(`{"read":[`+strings.Repeat(`"a:1",`, 256)+`"a:1"]}`), 413, "too-large", "256 locks")
	require.Empty(t, log.All(0))
}

// raw sends the beginning of a request, and returns the status.
func (a *api) raw(head string, body io.Reader) int {
	conn, err := net.Dial("tcp", a.Listener.Addr().String())
	require.NoError(a.t, err)
	var sending sync.WaitGroup
	defer sending.Wait()
	defer conn.Close()
	require.NoError(a.t, conn.SetDeadline(time.Now().Add(patience)))
	sending.Go(func() {
		io.Copy(conn, io.MultiReader(strings.NewReader("POST "+transactions+" HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n"+head+"\r\n\r\n"), body))
	})
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(a.t, err)
	return response.StatusCode
}

func TestLimitsBodies(t *testing.T) {
	c := waltztest.New(t, 1).Client()
	a := serve(t, c, gateway.Options{TransferTimeout: patience})
	require.Equal(t, 413, a.raw("Content-Length: 9000000", strings.NewReader("")), "without waiting for the body")
	require.Equal(t, 413, a.raw("Transfer-Encoding: chunked", strings.NewReader("900000\r\n"+strings.Repeat(" ", 8<<20+1))))
	require.Equal(t, 200, a.raw("Transfer-Encoding: chunked", strings.NewReader("2\r\n{}\r\n0\r\n\r\n")))
	hasty := serve(t, c, gateway.Options{TransferTimeout: time.Second})
	require.Equal(t, 408, hasty.raw("Content-Length: 10", strings.NewReader("{")))
}

func TestArrays(t *testing.T) {
	log := waltztest.New(t, 1)
	a := serve(t, log.Client(), gateway.Options{})
	var many []string
	for i := range 600 {
		many = append(many, fmt.Sprintf(`{"data":%d,"read":["a:0"],"write":["b:%[1]d","c:%[1]d"],"high_water_mark":-1}`, i))
	}
	var ids []int
	require.NoError(t, json.Unmarshal([]byte(a.post("["+strings.Join(many, ",")+"]").field("transaction_ids")), &ids))
	all := log.All(0)
	require.Len(t, ids, 600)
	for i, id := range ids {
		require.Equal(t, fmt.Sprint(i), string(all[id].Data))
		require.True(t, all[id].Took(waltz.LockName("b").Int(int64(i))) && all[id].Took(waltz.LockName("c").Int(int64(i))))
	}

	body := `[{"write":["d:1"],"high_water_mark":-1,"request_id":"1"},{"write":["d:1"],"high_water_mark":-1,"request_id":"2"},{"high_water_mark":9,"request_id":"3"}]`
	for range 2 {
		got := a.post(body)
		a.refused(got, 409, "incomplete", "2 of 3")
		require.Regexp(t, `^\[{"status":200,"transaction_id":600},{"status":409,"transaction_id":600,"code":"lock-conflict",.*},{"status":200,"transaction_id":601}\]$`, got.field("results"))
	}
}

func TestRepeatCommitsOnce(t *testing.T) {
	log := waltztest.New(t, 1)
	one, other := serve(t, log.Client(), gateway.Options{}), serve(t, log.Client(), gateway.Options{})
	bodies := []string{
		`{"kind":"k","data":{"a":1},"key":"k","write":["seat:1"],"high_water_mark":-1,"request_id":"locks"}`,
		`{"data":2,"high_water_mark":-1,"request_id":"none"}`,
		`{"data":2,"key":"alone"}`,
	}
	for id, body := range bodies {
		var all sync.WaitGroup
		for _, a := range []*api{one, other, one} {
			all.Go(func() {
				response, err := a.Client().Post(a.URL+transactions, "application/json", strings.NewReader(body))
				if assert.NoError(t, err) {
					got, _ := io.ReadAll(response.Body)
					assert.JSONEq(t, fmt.Sprintf(`{"partition":0,"transaction_id":%d}`, id), unstamped(string(got)))
				}
			})
		}
		all.Wait()
	}
	// The long form has more transactions than a server remembers the locks of.
	between := testrun.Size(2000, 140_000, 140_000)
	fill(t, log.Client(), 0, make([]waltz.Transaction, between))
	end := waltz.ID(len(bodies) + between)
	late := `{"high_water_mark":-1,"request_id":"late"}`
	require.Equal(t, end, one.commit(late))
	for id, body := range bodies {
		require.Equal(t, waltz.ID(id), other.commit(body))
	}
	require.Equal(t, fmt.Sprintf("[%d,0,1,1]", end), other.post("["+strings.Join([]string{late, bodies[0], bodies[1], bodies[1]}, ",")+"]").field("transaction_ids"))
	for _, change := range [][2]string{{`"a":1`, `"a":2`}, {`"kind":"k"`, `"kind":"l"`}, {`"key":"k"`, `"key":"l"`}, {"seat:1", "seat:2"}} {
		got := other.post(strings.Replace(bodies[0], change[0], change[1], 1))
		other.refused(got, 422, "request-id-reused", "of its own")
		require.Equal(t, "0", got.field("transaction_id"))
	}
	require.Equal(t, end.String(), one.get("/v1/partitions/0").field("high_water_mark"))
}

// An array keeps its order, also if the gateway has not looked at the log for longer than a server remembers.
func TestArrayKeepsItsOrder(t *testing.T) {
	log := waltztest.New(t, 1)
	a := serve(t, log.Client(), gateway.Options{})
	between := testrun.Size(10, 140_000, 140_000)
	fill(t, log.Client(), 0, make([]waltz.Transaction, between))
	require.Equal(t, fmt.Sprintf("[%d,%d,%d]", between, between+1, between+2), a.post(`[{},{},{}]`).field("transaction_ids"))
}

func TestUnknownIsSettledByARepeat(t *testing.T) {
	log := waltztest.New(t, 1)
	hasty := serve(t, log.Client(), gateway.Options{Timeout: 100 * time.Millisecond})
	const body = `{"write":["seat:1"],"high_water_mark":-1,"request_id":"r"}`
	log.Delay(time.Hour)
	hasty.refused(hasty.post(body), 504, "unknown", "send it again unchanged")
	hasty.refused(hasty.post("["+body+"]"), 504, "incomplete", "0 of 1")
	log.Delay(0)
	require.Equal(t, waltz.ID(0), serve(t, log.Client(), gateway.Options{}).commit(body))
	require.Len(t, log.All(0), 1)
}
