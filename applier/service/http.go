package service

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// bodyMax limits the body of a request, in bytes.
const bodyMax = 1 << 20

// Handle returns a handler that makes a decision for each request. The body of a request is a T, as
// JSON. The answer says whether the transaction is committed, as [Service.Answer] describes.
//
// If a request has the header Idempotency-Key, it is done only once, however often it is sent. The key
// counts for one service, one pattern of its ServeMux and one partition. If the key was already used
// with a different body, the answer is 422.
func Handle[T any](s *Service, decide func(d *Decision, request T) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request T
		body, err := readJSON(http.MaxBytesReader(w, r.Body, bodyMax), &request)
		if err != nil {
			s.write(w, http.StatusBadRequest, problem{Error: "the body is not the JSON that is expected here: " + err.Error()})
			return
		}
		key := r.Header.Get("Idempotency-Key")
		var locks []waltz.LockID
		if key != "" {
			locks = append(locks, fingerprint(body))
			key = s.Name() + " " + r.Pattern + ":" + key // so that two kinds of requests never share a key
		}
		if len(key) > keyMax {
			s.write(w, http.StatusBadRequest, problem{Error: fmt.Sprintf("Idempotency-Key is too long by %d bytes", len(key)-keyMax)})
			return
		}
		res, err := s.decide(r.Context(), key, func(d *Decision) error { return decide(d, request) }, locks...)
		if err == nil && res.AlreadyDone {
			first, err := s.log.Fetch(r.Context(), res.Partition, []waltz.ID{res.ID})
			if err != nil {
				s.unavailable(w, err, notKnown)
				return
			}
			if !first[0].Took(locks[0]) {
				s.write(w, http.StatusUnprocessableEntity, problem{"nothing was done: this Idempotency-Key was used for a request with another body"})
				return
			}
		}
		s.Answer(w, done{res.Partition, res.ID, res.AlreadyDone}, err)
	})
}

// fingerprint returns a lock that stands for the body of a request. The log keeps the locks of a
// transaction, so a later request can be compared with the first one. Nobody reads this lock, so it causes
// no conflicts. Spaces and the order of the fields don't count.
func fingerprint(body []byte) waltz.LockID {
	var value any
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	_ = d.Decode(&value)           // readJSON has read it before
	text, _ := json.Marshal(value) // it has come from JSON
	return waltz.LockName("waltz.request").Text(string(text))
}

// readJSON reads one value, and returns its text. It refuses texts with the character U+0000, which
// PostgreSQL can't store.
func readJSON(from io.Reader, to any) ([]byte, error) {
	var read bytes.Buffer
	body := json.NewDecoder(io.TeeReader(from, &read))
	body.DisallowUnknownFields()
	if err := body.Decode(to); err != nil {
		return nil, err
	}
	if bytes.Contains(bytes.ReplaceAll(read.Bytes(), []byte(`\\`), nil), []byte(`\u0000`)) {
		return nil, errors.New("a text has the character U+0000")
	}
	return read.Bytes(), nil
}

const notKnown = "it is not known whether this was done: send it again with the same Idempotency-Key to find out"

// keyMax is the largest business key, in bytes. See txcontext.Work.
const keyMax = 255

// done is the answer to a request whose transaction is committed.
type done struct {
	Partition   waltz.Partition `json:"partition"`
	ID          waltz.ID        `json:"id"`
	AlreadyDone bool            `json:"already_done,omitempty"`
}

type problem struct {
	Error string `json:"error"`
}

// Answer writes value as JSON. If err is not nil, it tells the caller what that means for the
// request:
//
//	400  declined with [Invalid], with the reason
//	409  declined, with the reason
//	503  not done, or nobody knows; the text says which of them, and the request can be repeated
//	500  a mistake in the service, which is logged
func (s *Service) Answer(w http.ResponseWriter, value any, err error) {
	switch txcontext.OutcomeOf(err) {
	case txcontext.Committed:
		s.write(w, http.StatusOK, value)
	case txcontext.Declined:
		status := http.StatusConflict
		if _, is := errors.AsType[invalid](err); is {
			status = http.StatusBadRequest
		}
		declined, _ := errors.AsType[*txcontext.DeclinedError](err)
		s.write(w, status, problem{declined.Reason.Error()})
	case txcontext.Unknown:
		s.unavailable(w, err, notKnown)
	default:
		if s.passes(err) {
			s.unavailable(w, err, "nothing was done: send it again")
			return
		}
		s.logger.Error("request failed; to refuse it on purpose, return service.Decline", "error", err)
		s.write(w, http.StatusInternalServerError, problem{"nothing was done: there is a mistake in the service, see its log"})
	}
}

// behindMax is how many transactions the tables of an instance that is ready may lack.
const behindMax = 1000

// Ready answers 200 if this instance can serve, and otherwise 503 with the reason. Use it for a load
// balancer, for example as GET /readyz. An instance is not ready while it rebuilds its tables.
func (s *Service) Ready(w http.ResponseWriter, _ *http.Request) {
	for _, p := range s.Status() {
		if behind := p.Lag(time.Now()).Transactions; p.State != applier.StateApplying || p.HighWaterMark < p.StartMark || behind > behindMax {
			s.write(w, http.StatusServiceUnavailable, problem{fmt.Sprintf("partition %d is %s, and %d transactions behind the log", p.Partition, p.State, behind)})
			return
		}
	}
	s.write(w, http.StatusOK, map[string]bool{"ready": true})
}

// passes reports whether a request can succeed when it is sent again.
func (s *Service) passes(err error) bool {
	_, expired := errors.AsType[*txcontext.ExpiredError](err)
	_, incomplete := errors.AsType[*txcontext.IncompleteError](err)
	_, behind := errors.AsType[*applier.WaitError](err)
	for _, other := range []error{context.DeadlineExceeded, memory.ErrEnded, txcontext.ErrClosed, waltz.ErrClosed, waltz.ErrUnavailable, waltz.ErrStorageFull} {
		if errors.Is(err, other) {
			return true
		}
	}
	return expired || incomplete || behind || s.view.passes(err)
}

func (s *Service) unavailable(w http.ResponseWriter, err error, text string) {
	s.logger.Warn("request not done", "error", err)
	w.Header().Set("Retry-After", "1")
	s.write(w, http.StatusServiceUnavailable, problem{text})
}

func (s *Service) write(w http.ResponseWriter, status int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(value) // it fails only if the caller is gone
}
