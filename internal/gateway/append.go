package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/internal/fingerprint"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/waltz"
)

// result is what has become of one transaction.
type result struct {
	id      waltz.ID // its own, or that of the transaction with which it conflicts, or None
	stamp   waltz.Stamp
	problem *problem.Problem // nil if it is committed
}

func (g *gateway) append(c *call) error { return g.serveAppend(c, true) }

// appendOne takes no array, so its answer has one type in a generated client.
func (g *gateway) appendOne(c *call) error { return g.serveAppend(c, false) }

func (g *gateway) serveAppend(c *call, arrays bool) error {
	if log, is := g.client.Extension().(interface{ ReadOnly() bool }); is && log.ReadOnly() {
		return problem.New(http.StatusForbidden, "denied", "this gateway's role in PostgreSQL may only read the log: to append, restart it with a role that may write")
	}

	size, err := g.checkHeaders(c)
	if err != nil {
		return err
	}
	memory := g.bodies.Hold(c.caller.Key)
	defer memory.Release()
	raw, err := g.readBody(c, memory, size)
	if err != nil {
		return err
	}
	if err := g.charge(c, memory, bodyWeight(cap(raw), bytes.Count(raw, []byte("{")))); err != nil {
		return err
	}
	b, err := decodeBody(raw, g.client.Limits(), g.o.Kinds)
	if err != nil {
		return err
	}
	memory.Shrink(bodyWeight(cap(raw), len(b.transactions)))
	if b.array && !arrays {
		return problem.Invalid("this call takes one transaction: send an array to /v1/partitions/%d/transactions", c.partition)
	}
	if err := g.names.Check(c.r.Context(), slices.Collect(maps.Keys(b.kinds))...); err != nil {
		return problem.Invalid("kind: %v", err)
	}

	began := time.Now()
	results, err := g.commit(c, b.transactions)
	if err != nil {
		return problem.Busy("the log can't keep up, so this attempt has appended nothing: try again later")
	}
	g.compare(c, b.transactions, results, began)
	return c.answerAppend(results, b.array, g.declare(c, b, results))
}

// declare tells the log the names of the kinds that are or may be committed. A log keeps a name forever,
// so a refused transaction must not declare one. It returns a warning for the caller, or "".
func (g *gateway) declare(c *call, b *body, results []result) (warning string) {
	names := make(map[waltz.Header]string, len(b.kinds))
	for name, header := range b.kinds {
		names[header] = name
	}
	var written []string
	for i := 0; i < len(results) && len(names) > 0; i++ {
		header, p := b.transactions[i].Header, results[i].problem
		if name := names[header]; name != "" && (p == nil || p.Code == "unknown") {
			written = append(written, name)
			delete(names, header)
		}
	}
	err := g.names.Declare(context.WithoutCancel(c.r.Context()), written...)
	if err == nil {
		return ""
	}
	g.warnings.Do(func() { g.o.Logger.Warn("the name of a kind is not declared", "caller", c.caller.Key, "error", err) })
	return fmt.Sprint("readers may get a header without the name of its kind: ", err)
}

// commit appends the transactions, and waits for all answers. After an error, it has sent none.
func (g *gateway) commit(c *call, transactions []waltz.Transaction) ([]result, error) {
	ctx, cancel := g.waiting(c)
	defer cancel()
	place, err := g.appends.Enter(ctx, admission.Request{Lane: fmt.Sprint(c.partition), Bytes: admission.RequestBytes})
	if err != nil {
		return nil, err
	}
	defer place.Leave()

	if len(transactions) > 1 {
		// If the client knew only an old end of the log, it would have to send each one again, which changes
		// the order. If this fails, the appends fail too, and say why.
		_, _ = g.client.HighWaterMark(ctx, c.partition)
	}
	if errors.Is(ctx.Err(), context.Canceled) { // the caller has left meanwhile
		return nil, ctx.Err()
	}

	results, pending := make([]result, len(transactions)), make([]*waltz.Pending, len(transactions))
	for i := range transactions {
		var err error
		if pending[i], err = g.client.Start(c.partition, transactions[i]); err != nil {
			results[i] = refusal(err)
		}
	}
	lost := false
	for i, p := range pending {
		if p == nil {
			continue
		}
		var err error
		if results[i].id, err = p.Wait(ctx); err != nil {
			results[i] = refusal(err)
		} else {
			results[i].stamp = p.Stamp()
		}
		lost = lost || errors.Is(err, waltz.ErrDiverged)
	}
	if lost { // the client accepts a mark without a stamp again if it is the end of the log
		_, _ = g.client.HighWaterMark(ctx, c.partition)
	}
	return results, nil
}

func refusal(err error) result {
	r := result{id: waltz.None, problem: problemOf(err)}
	if conflict, is := errors.AsType[*waltz.LockConflictError](err); is {
		r.id = conflict.TransactionID
	}
	return r
}

// compareGapMax is how many transactions of others are read and dropped to save a call.
const compareGapMax = 1024

// compare reads back the transactions that an append may have repeated. The log names them as committed under
// the same request ID, or in a conflict, and does not compare their content.
func (g *gateway) compare(c *call, transactions []waltz.Transaction, results []result, began time.Time) {
	var open []int // in the order of the log
	for i, r := range results {
		tx := &transactions[i]
		keyMayRepeat := r.problem != nil && tx.Key != "" && !tx.SharedKey
		if r.id != waltz.None && (tx.Request != "" || keyMayRepeat) {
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
				r := &results[near[0]]
				isEarlier := r.problem != nil || stored.Time.Before(began)
				r.settle(&transactions[near[0]], stored)
				if r.problem == nil && isEarlier {
					r.problem = g.refuseVoid(ctx, stored)
				}
			}
		})
		for _, i := range near {
			results[i].problem = unknown(fmt.Errorf("it may repeat transaction %d, but can't be compared with it: %w", results[i].id, cmp.Or(err, waltz.ErrOutOfRange)))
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

// settle compares a transaction with the stored one that its result names.
func (r *result) settle(tx *waltz.Transaction, stored *waltz.Committed) {
	sameRequest := r.problem == nil || fingerprint.SameRequest(tx, stored)
	if !sameRequest && !fingerprint.SameKey(tx, stored) {
		return // the conflict is about a lock
	}
	if fingerprint.SameContent(tx, stored) {
		r.problem = nil
		r.stamp = stored.Stamp
		return
	}

	reused := problem.New(http.StatusUnprocessableEntity, "key-reused",
		`transaction %d has this key, but other content: compare the two; a repeat needs the same data, with its fields in the same order, `+
			`and another event needs a key of its own, or "shared_key":true if they share one on purpose`, stored.ID)
	if sameRequest {
		reused = problem.New(http.StatusUnprocessableEntity, "request-id-reused",
			"transaction %d has this request_id, but other content: give each transaction a request_id of its own", stored.ID)
	}
	r.problem = naming(reused, stored.Partition, stored.ID)
}

func (c *call) answerAppend(results []result, array bool, warning string) error {
	if slices.ContainsFunc(results, func(r result) bool { return r.problem != nil }) {
		p := results[0].problem
		if array {
			p = incomplete(c.partition, results)
		}
		if warning != "" {
			p = p.With("warning", warning)
		}
		return p
	}
	b := appendNumber(make([]byte, 0, 96+10*len(results)), `{"partition":`, c.partition)
	if array {
		before := `,"transaction_ids":[`
		for _, r := range results {
			b, before = appendNumber(b, before, r.id), ","
		}
		b = append(b, ']')
	} else {
		b = appendNumber(b, `,"transaction_id":`, results[0].id)
	}
	b = appendStamp(b, slices.MaxFunc(results, func(a, b result) int { return cmp.Compare(a.id, b.id) }).stamp)
	if warning != "" {
		b = appendText(b, `,"warning":`, warning)
	}
	c.send(append(b, '}'))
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
