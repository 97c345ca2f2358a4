package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"mime"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/textfile"
	"github.com/waltz-log/waltz/waltz"
)

// bodyBytesMax returns the size of the largest body. It has room for the largest data in base64.
func (g *gateway) bodyBytesMax() int64 { return max(8<<20, 2*g.client.Limits().DataBytesMax) }

// bodyWeight returns about how much memory an append takes: the body, the client's copy, and some for each transaction.
func bodyWeight(bytes, transactions int64) int64 {
	return min(2*bytes+1024*min(transactions, transactionsMax), bodiesBytesMax)
}

// result is what has become of one transaction.
type result struct {
	id      waltz.ID
	problem *problem.Problem // nil if it is committed
}

func (g *gateway) append(c *call) error {
	size, err := g.checkHeaders(c)
	if err != nil {
		return err
	}
	held := bodyWeight(size, size/int64(len("{},"))+1)
	if !g.admit(c, g.bodies, held) {
		return busy("the gateway has too many appends in memory: try again")
	}
	defer func() { g.bodies.Release(held) }()
	raw := g.buffer()
	defer g.buffers.Put(raw)
	if *raw, err = c.readBody(*raw, size); err != nil {
		return err
	}
	b, err := decodeBody(*raw, g.client.Limits(), g.o.Kinds)
	if err != nil {
		return err
	}
	surplus := max(held-bodyWeight(int64(len(*raw)), int64(len(b.transactions))), 0)
	g.bodies.Release(surplus)
	held -= surplus

	// A name is only a label, so the append goes on if the log does not take it.
	_ = g.names.Declare(c.r.Context(), slices.Collect(maps.Keys(b.kinds))...)
	results := g.commit(c, b.transactions)
	g.compare(c, b.transactions, results)
	return c.answerAppend(results, b.array)
}

// checkHeaders returns how many bytes the body has at most.
func (g *gateway) checkHeaders(c *call) (int64, error) {
	h := c.r.Header
	if media, _, _ := mime.ParseMediaType(h.Get("Content-Type")); media != "application/json" || cmp.Or(h.Get("Content-Encoding"), "identity") != "identity" {
		return 0, problem.New(http.StatusUnsupportedMediaType, "unsupported-media-type", "send the body uncompressed, with the header Content-Type: application/json")
	}
	if h.Get("Idempotency-Key") != "" {
		return 0, invalid("the header Idempotency-Key would have no effect: give the fields request_id and high_water_mark")
	}
	switch size, most := c.r.ContentLength, g.bodyBytesMax(); {
	case size > most:
		return 0, bodyTooLarge(most)
	case size < 0:
		return most, nil
	default:
		return size, nil
	}
}

func bodyTooLarge(most int64) error {
	return tooLarge("the body has more than %d bytes: send several requests", most)
}

// readBody reads a body of at most size bytes into b.
func (c *call) readBody(b []byte, size int64) ([]byte, error) {
	control := http.NewResponseController(c.w)
	_ = control.SetReadDeadline(time.Now().Add(c.transferTimeout)) // it fails only without a connection
	buffer := bytes.NewBuffer(b)
	buffer.Grow(int(max(c.r.ContentLength, 0)) + bytes.MinRead)
	_, err := buffer.ReadFrom(http.MaxBytesReader(c.w, c.r.Body, size))
	if _, is := errors.AsType[*http.MaxBytesError](err); is {
		return b, bodyTooLarge(size)
	} else if errors.Is(err, os.ErrDeadlineExceeded) {
		return b, problem.New(http.StatusRequestTimeout, "too-slow", "the body has not arrived within %v: send smaller requests", c.transferTimeout)
	} else if err != nil {
		return b, invalid("the body is incomplete: %v", err)
	}
	_ = control.SetReadDeadline(time.Time{})
	if b = buffer.Bytes(); len(b) > 0 && b[0] >= 0x80 { // a byte order mark
		return textfile.Plain(b), nil
	}
	return b, nil
}

// commit appends the transactions, and waits for all answers.
func (g *gateway) commit(c *call, transactions []waltz.Transaction) []result {
	ctx, cancel := g.waiting(c)
	defer cancel()
	if len(transactions) > 1 {
		// If the client knew only an old end of the log, it would have to send each one again, which changes
		// the order. If this fails, the appends fail too, and say why.
		_, _ = g.client.HighWaterMark(ctx, c.partition)
	}
	results, pending := make([]result, len(transactions)), make([]*waltz.Pending, len(transactions))
	for i := range transactions {
		var err error
		if pending[i], err = g.client.Start(c.partition, transactions[i]); err != nil {
			results[i].problem = problemOf(err)
		}
	}
	for i, p := range pending {
		if p == nil {
			continue
		}
		var err error
		if results[i].id, err = p.Wait(ctx); err != nil {
			results[i].problem = problemOf(err)
		}
	}
	return results
}

// compareGapMax is how many transactions of others are read and dropped to save a call.
const compareGapMax = 1024

// compare reads back what is committed under a request ID. It may be an earlier transaction with other content.
func (g *gateway) compare(c *call, transactions []waltz.Transaction, results []result) {
	var open []int // in the order of the log
	for i := range results {
		if results[i].problem == nil && transactions[i].Request != "" {
			open = append(open, i)
		}
	}
	if len(open) == 0 {
		return
	}
	slices.SortFunc(open, func(a, b int) int { return cmp.Compare(results[a].id, results[b].id) })
	ctx, cancel := g.waiting(c)
	defer cancel()
	for len(open) > 0 {
		n := 1
		for n < len(open) && results[open[n]].id-results[open[n-1]].id <= compareGapMax {
			n++
		}
		near := open[:n]
		err := g.readBack(ctx, c.partition, results[near[0]].id, results[near[n-1]].id, func(stored *waltz.Committed) {
			for ; len(near) > 0 && results[near[0]].id == stored.ID; near = near[1:] {
				results[near[0]].problem = reused(&transactions[near[0]], stored)
			}
		})
		for _, i := range near {
			results[i].problem = unknown(fmt.Errorf("transaction %d has its request_id, but can't be compared with it: %w", results[i].id, cmp.Or(err, waltz.ErrOutOfRange)))
		}
		open = open[n:]
	}
}

func (g *gateway) readBack(ctx context.Context, p waltz.Partition, first, last waltz.ID, take func(*waltz.Committed)) error {
	if first == last { // Fetch is one call, and Read is two
		found, err := g.client.Fetch(ctx, p, []waltz.ID{first})
		if err == nil {
			take(&found[0])
		}
		return err
	}
	var stored waltz.Committed
	var err error
	for stored, err = range g.client.Read(ctx, p, first, last) {
		if err == nil {
			take(&stored)
		}
	}
	return err
}

// reused returns a problem if what is stored under a transaction's request ID is something else. The log does not keep read locks.
func reused(tx *waltz.Transaction, stored *waltz.Committed) *problem.Problem {
	missing := func(l waltz.Lock) bool { return l.Mode.Marks() && !stored.Took(l.LockID) }
	if tx.Header == stored.Header && tx.Key == stored.Key && bytes.Equal(tx.Data, stored.Data) && !slices.ContainsFunc(tx.Locks, missing) {
		return nil
	}
	return naming(problem.New(http.StatusUnprocessableEntity, "request-id-reused",
		"transaction %d has this request_id and high_water_mark, but other content: give each transaction a request_id of its own", stored.ID), stored.Partition, stored.ID)
}

func (c *call) answerAppend(results []result, array bool) error {
	if slices.ContainsFunc(results, func(r result) bool { return r.problem != nil }) {
		if array {
			return incomplete(c.partition, results)
		}
		return results[0].problem
	}
	b := appendNumber(make([]byte, 0, 64+10*len(results)), `{"partition":`, c.partition)
	if !array {
		c.send(append(appendNumber(b, `,"transaction_id":`, results[0].id), '}'))
		return nil
	}
	before := `,"transaction_ids":[`
	for _, r := range results {
		b, before = appendNumber(b, before, r.id), ","
	}
	c.send(append(b, "]}"...))
	return nil
}

// incomplete returns the answer to an array of which not all is committed. Its status is that of the first
// failure, unless one is unknown. It is never 503, since proxies and libraries repeat such a request by themselves.
func incomplete(p waltz.Partition, results []result) *problem.Problem {
	type entry struct {
		Status        int    `json:"status"`
		TransactionID any    `json:"transaction_id,omitzero"`
		Code          string `json:"code,omitempty"`
		Detail        string `json:"detail,omitempty"`
	}
	entries, status, committed := make([]entry, len(results)), 0, 0
	for i, r := range results {
		if r.problem == nil {
			entries[i] = entry{Status: http.StatusOK, TransactionID: r.id}
			committed++
			continue
		}
		entries[i] = entry{r.problem.Status, r.problem.Fields["transaction_id"], r.problem.Code, r.problem.Detail}
		if status = cmp.Or(status, r.problem.Status); r.problem.Status >= http.StatusServiceUnavailable {
			status = http.StatusGatewayTimeout
		}
	}
	return problem.New(status, "incomplete", "%d of %d transactions are known to be committed: results says what has become of each", committed, len(results)).
		With("partition", p).With("results", entries)
}
