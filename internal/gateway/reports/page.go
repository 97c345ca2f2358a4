package reports

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/waltz-log/waltz/internal/gateway/caller"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/internal/rpc/policy"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// promptWait is how long a request waits for a position before its query is tried.
	promptWait = 250 * time.Millisecond
	// endOfLogWait is how long a request that has failed waits for the log, to say why.
	endOfLogWait = time.Second
	// writeBytes is the size of the pieces in which a page is written.
	writeBytes = 16 << 10
)

// status is the part of a page that a feed sends, too.
type status struct {
	LogID  string         `json:"log_id"`
	Marks  []*waltz.ID    `json:"marks"`
	State  viewread.State `json:"state"`
	Stamps []string       `json:"stamps"`
	Reason string         `json:"reason,omitempty"`
	Stale  string         `json:"stale,omitempty"`
}

func statusOf(s viewread.Status) status {
	return status{s.LogID, s.Marks, s.State, s.Stamps, s.Reason, s.Stale}
}

// sentPage identifies the rows that a caller's requests are sending. Callers are kept apart, since a slow
// one would hold the share of another.
type sentPage struct {
	caller string
	first  *json.RawMessage
}

func (s *Server) page(w http.ResponseWriter, r *http.Request) error {
	who := caller.From(r.Context())
	name := r.PathValue("source")
	view := r.PathValue("view")
	if err := who.Require(policy.Report(name, view)); err != nil {
		return err
	}
	query, err := parameters(r, knownToPages)
	if err != nil {
		return err
	}
	q, err := parseQuery(view, query)
	if err != nil {
		return err
	}
	release, err := s.admitRead(who)
	if err != nil {
		return err
	}
	defer release()
	ctx, cancel := s.waiting(r)
	defer cancel()
	from, err := s.catalog.find(ctx, name, view)
	if err != nil {
		return err
	}
	page, err := s.read(r, from, q)
	if err != nil {
		return from.blameLog(r, q, problemOf(err))
	}
	if err := who.Require(policy.Report(name, view)); err != nil { // it may have been revoked during the wait
		return err
	}
	var end struct {
		status
		Cursor *string `json:"cursor"`
		Next   *string `json:"next"`
	}
	end.status = statusOf(page.Status)
	if page.Cursor != "" {
		query.Set("cursor", page.Cursor)
		end.Cursor = &page.Cursor
		end.Next = new(pathOf(who, name, view) + "?" + query.Encode())
	}
	return s.send(w, who, end, page.Rows)
}

// blameLog keeps a caller from trying again forever if its read needs a log that was replaced.
func (s *source) blameLog(r *http.Request, q viewread.Query, p *problem.Problem) *problem.Problem {
	if (q.Decision || len(q.After) > 0) && (p.Code == "behind" || p.Code == "unavailable") {
		return cmp.Or(replaced(r.Context(), s.client), p)
	}
	return p
}

func pathOf(who caller.Caller, name, view string) string {
	return who.Prefix + Path + "/" + url.PathEscape(name) + "/" + url.PathEscape(view)
}

func (s *Server) read(r *http.Request, from *source, q viewread.Query) (*viewread.Page, error) {
	for _, p := range q.After {
		if n := from.client.Partitions(); int(p.Partition) >= n {
			return nil, problem.Invalid("after %s: there is no partition %d: the log has 0 to %d", p, p.Partition, n-1)
		}
	}
	if len(q.After) > 0 {
		if err := s.await(r, from, q); err != nil {
			return nil, err
		}
	}
	ctx, cancel := s.waiting(r)
	defer cancel()
	page, err := from.read(ctx, caller.From(ctx).Key, q)
	if err != nil {
		return nil, from.explain(err, q.View)
	}
	own := *page // equal reads share the page
	own.Stale = cmp.Or(page.Stale, from.freshness.Stale(ctx))
	return &own, nil
}

// await waits for the positions of a query, and holds no connection meanwhile. If they are late, it tries
// the query without them. So a mistake in it is not hidden by a wait that fails.
func (s *Server) await(r *http.Request, from *source, q viewread.Query) error {
	ctx, cancel := s.waiting(r)
	defer cancel()
	prompt, cancel := context.WithTimeout(ctx, min(promptWait, s.o.Timeout/2))
	defer cancel()
	if _, err := from.reader.Wait(prompt, q.After...); err == nil {
		return nil
	}
	trial := q
	trial.After = nil
	trial.Limit = 1
	_, err := from.read(ctx, caller.From(ctx).Key, trial)
	if err != nil && !errors.Is(err, viewread.ErrNoVersion) && !errors.Is(err, viewread.ErrBroken) { // both may end before the positions
		return from.explain(err, q.View)
	}
	reached, err := from.reader.Wait(ctx, q.After...)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, viewread.ErrBehind) && len(reached.Marks) > 0:
		return from.late(r, err, q.After, reached)
	case q.Decision && errors.Is(err, viewread.ErrStopped):
		return notForDecisions(err)
	}
	return from.explain(err, q.View)
}

// late says how far a view is, and whether the log has the positions.
func (s *source) late(r *http.Request, cause error, after []viewread.Position, reached viewread.Status) *problem.Problem {
	ctx, cancel := context.WithTimeout(r.Context(), endOfLogWait)
	defer cancel()
	ends := s.client.ReportedHighWaterMarks(ctx)
	advice := "try again, and check that it is running"
	for _, p := range after {
		if end, known := ends[p.Partition]; known && end < p.ID {
			advice = fmt.Sprintf("the log has no transaction %s yet, and ends at %d", p, end)
		}
	}
	return behind(reached, "%v: %s", cause, advice)
}

// send writes an object with the members of fields, and the rows. It does not copy them, as many
// requests may share them.
func (s *Server) send(w http.ResponseWriter, who caller.Caller, fields any, rows []json.RawMessage) error {
	head, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	head = append(head[:len(head)-1], `,"rows":[`...)
	const tail = "]}\n"
	size := len(head) + max(0, len(rows)-1) + len(tail)
	for _, row := range rows {
		size += len(row)
	}
	if size > writeBytes && len(rows) > 0 {
		leave, admitted := s.sending.tryEnter(who.Key, sentPage{who.Key, &rows[0]}, size)
		if !admitted {
			return problem.Busy("too many large pages are being sent: try again, read the earlier answers faster, or lower the limit")
		}
		defer leave()
	}
	s.beginAnswer(w, size)
	out := bufio.NewWriterSize(w, min(size, writeBytes))
	_, _ = out.Write(head) // writes fail only if the caller has gone
	for i, row := range rows {
		if i > 0 {
			_ = out.WriteByte(',')
		}
		_, _ = out.Write(row)
	}
	_, _ = out.WriteString(tail)
	_ = out.Flush()
	return nil
}

func (s *Server) beginAnswer(w http.ResponseWriter, size int) {
	problem.SetHeaders(w, "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(size))
	s.limitTransfer(w)
}
