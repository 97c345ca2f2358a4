package gateway_test

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/gateway"
	"github.com/waltz-log/waltz/waltz"
)

const (
	benchCallers = 4
	benchBatch   = 1000
	benchBatches = 5 // of each caller in one turn
	benchTurn    = benchCallers * benchBatches * benchBatch
)

// order is the data of the benchmark. Its JSON has 512 bytes.
type order struct {
	ID       int64  `json:"id"`
	Customer string `json:"customer"`
	Lines    []line `json:"lines"`
	Note     string `json:"note"`
}

type line struct {
	Article  string `json:"article"`
	Quantity int    `json:"quantity"`
	Cents    int    `json:"cents"`
}

// rivals are the Go client and a gateway. Both reach a log on the disk over TCP.
type rivals struct {
	client *waltz.Client
	server *httptest.Server
	data   []byte
	page   bytes.Buffer
}

// BenchmarkAgainstClient lets the Go client and a caller of the gateway do the same work in turns.
//
// With request IDs, the gateway also reads each transaction back. For a read, it does all that the Go client does.
// Then it checks that the data is JSON, and sends it over TCP once more. In a profile of reads that only receive
// the bytes, system calls take a third of the time, and that check a sixth.
func BenchmarkAgainstClient(b *testing.B) {
	r := newRivals(b)
	require.NoError(b, r.appendGo(b.Context()))
	for _, work := range []struct {
		name       string
		client, by func(context.Context) error
	}{
		{"append", r.appendGo, func(ctx context.Context) error { return r.appendHTTP(ctx, false) }},
		{"append_request_ids", r.appendGo, func(ctx context.Context) error { return r.appendHTTP(ctx, true) }},
		{"read", func(ctx context.Context) error { return r.readGo(ctx, false) }, func(context.Context) error { return r.readHTTP(false) }},
		{"read_and_decode", func(ctx context.Context) error { return r.readGo(ctx, true) }, func(context.Context) error { return r.readHTTP(true) }},
	} {
		b.Run(work.name, func(b *testing.B) {
			var took [2]time.Duration
			for b.Loop() {
				for i, turn := range []func(context.Context) error{work.client, work.by} {
					began := time.Now()
					require.NoError(b, turn(b.Context()))
					took[i] += time.Since(began)
				}
			}
			b.ReportMetric(float64(b.N*benchTurn)/took[0].Seconds(), "go-tx/s")
			b.ReportMetric(float64(b.N*benchTurn)/took[1].Seconds(), "http-tx/s")
			b.ReportMetric(took[0].Seconds()/took[1].Seconds(), "http/go")
			b.ReportMetric(0, "ns/op")
		})
	}
}

func newRivals(b *testing.B) *rivals {
	log, err := embedded.Open(b.Context(), embedded.Options{Dir: b.TempDir(), Listen: "127.0.0.1:0"})
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, log.Close(context.WithoutCancel(b.Context()))) })
	r := &rivals{}
	r.client, err = waltz.Dial(b.Context(), "waltz://"+log.Addr().String(), waltz.Options{})
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, r.client.Close()) })
	r.server = httptest.NewServer(gateway.New(r.client, gateway.Options{}))
	r.server.Client().Transport.(*http.Transport).MaxIdleConnsPerHost = benchCallers
	b.Cleanup(r.server.Close)

	o := order{ID: 123456789, Customer: "customer-4711"}
	for i := range 6 {
		o.Lines = append(o.Lines, line{fmt.Sprint("article-", 10000+i), i + 1, 1999 * (i + 1)})
	}
	r.data, err = json.Marshal(o)
	require.NoError(b, err)
	o.Note = strings.Repeat("Leave it at the door. ", 30)[:512-len(r.data)]
	r.data, err = json.Marshal(o)
	require.NoError(b, err)
	return r
}

// callers runs one turn of appends. batch gets the high-water mark.
func (r *rivals) callers(ctx context.Context, newCaller func() (batch func(waltz.Bounds) error)) error {
	end, err := r.client.Bounds(ctx, 0)
	if err != nil {
		return err
	}
	var all errgroup.Group
	for range benchCallers {
		all.Go(func() (err error) {
			batch := newCaller()
			for i := 0; i < benchBatches && err == nil; i++ {
				err = batch(end)
			}
			return err
		})
	}
	return all.Wait()
}

func (r *rivals) appendGo(ctx context.Context) error {
	header := waltz.NewKind[order]("ordered").Header
	return r.callers(ctx, func() func(waltz.Bounds) error {
		txs, locks := make([]waltz.Transaction, benchBatch), make([]waltz.Lock, benchBatch)
		return func(end waltz.Bounds) error {
			for i := range txs {
				locks[i] = waltz.LockName("order").ID(rand.Uint64()).Write()
				txs[i] = waltz.Transaction{Header: header, Data: r.data, Locks: locks[i : i+1], Unseen: end.HighWaterMark + 1}
			}
			_, err := r.client.AppendBatch(ctx, 0, txs)
			return err
		}
	})
}

func (r *rivals) appendHTTP(ctx context.Context, requestIDs bool) error {
	return r.callers(ctx, func() func(waltz.Bounds) error {
		body := make([]byte, 0, 700*benchBatch)
		var answer bytes.Buffer
		return func(end waltz.Bounds) error {
			body = append(body[:0], '[')
			for range benchBatch {
				body = append(append(body, `{"kind":"ordered","data":`...), r.data...)
				if requestIDs {
					body = append(strconv.AppendUint(append(body, `,"request_id":"`...), rand.Uint64(), 16), '"')
				}
				body = strconv.AppendUint(append(body, `,"write":["order:`...), rand.Uint64(), 10)
				body = strconv.AppendInt(append(body, `"],"high_water_mark":`...), int64(end.HighWaterMark), 10)
				body = append(strconv.AppendInt(append(body, `,"stamp":"`...), int64(end.Stamp), 10), `"},`...)
			}
			body[len(body)-1] = ']'
			response, err := r.server.Client().Post(r.server.URL+transactions, "application/json", bytes.NewReader(body))
			if err := receive(&answer, response, err); err != nil {
				return err
			}
			var positions struct {
				IDs []waltz.ID `json:"transaction_ids"`
			}
			return json.Unmarshal(answer.Bytes(), &positions)
		}
	})
}

func receive(to *bytes.Buffer, response *http.Response, err error) error {
	if err != nil {
		return err
	}
	defer response.Body.Close()
	to.Reset()
	if _, err = to.ReadFrom(response.Body); err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %.300s", response.Status, to)
	}
	return err
}

func (r *rivals) readGo(ctx context.Context, decode bool) error {
	for tx, err := range r.client.Read(ctx, 0, 0, benchTurn-1) {
		if err == nil && decode {
			err = json.Unmarshal(tx.Data, new(order))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *rivals) readHTTP(decode bool) error {
	answer := &r.page
	for next := fmt.Sprint(transactions, "?limit=10000&to=", benchTurn-1); next != ""; {
		response, err := r.server.Client().Get(r.server.URL + next)
		if err := receive(answer, response, err); err != nil {
			return err
		}
		var page struct {
			Transactions []struct {
				ID   waltz.ID `json:"transaction_id"`
				Data order    `json:"data"`
			} `json:"transactions"`
			Next string `json:"next"`
		}
		text := answer.Bytes()
		if !decode {
			text = append([]byte("{"), text[bytes.LastIndex(text, []byte(`"next"`)):]...)
		}
		if err := json.Unmarshal(text, &page); err != nil {
			return err
		}
		next = page.Next
	}
	return nil
}
