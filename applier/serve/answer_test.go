package serve_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestAnAnswerSaysWhatBecameOfTheRequest(t *testing.T) {
	locked := errors.New("the database is locked")
	outdated := &applier.WaitError{Err: &applier.OutdatedError{}}
	var logged strings.Builder
	answers := serve.Answers{
		Fault: func(err error) (applier.Fault, bool) {
			return applier.Fault{Class: applier.ClassBackOff}, errors.Is(err, locked)
		},
		Logger: slog.New(slog.NewTextHandler(&logged, nil)),
	}

	for _, c := range []struct {
		err    error
		status int
		text   string
	}{
		{nil, http.StatusOK, `"value"`},
		{&txcontext.DeclinedError{Reason: errors.New("sold out")}, http.StatusConflict, `{"error":"sold out"}`},
		{&txcontext.NotAppliedError{Err: outdated}, http.StatusAccepted, "this was done"},
		{&waltz.UnknownError{Err: waltz.ErrUnavailable}, http.StatusInternalServerError, "it is not known"},
		{&txcontext.ExpiredError{Cause: outdated}, http.StatusServiceUnavailable, "waits for a newer release"},
		{&txcontext.IncompleteError{}, http.StatusServiceUnavailable, "an operator must repair"},
		{fmt.Errorf("run: %w", waltz.ErrSealed), http.StatusServiceUnavailable, "takes no transactions"},
		{fmt.Errorf("run: %w", waltz.ErrDiverged), http.StatusServiceUnavailable, "has lost transactions"},
		{fmt.Errorf("run: %w", applier.ErrDiverged), http.StatusServiceUnavailable, "has lost transactions"},
		{fmt.Errorf("run: %w", waltz.ErrInvalid), http.StatusInternalServerError, "internal error"},
		{locked, http.StatusServiceUnavailable, "the database can't be used"},
		{errors.New("a secret"), http.StatusInternalServerError, `{"error":"internal error"}`},
	} {
		w := httptest.NewRecorder()
		answers.Write(w, "value", c.err)

		require.Equal(t, c.status, w.Code, c.text)
		require.Contains(t, w.Body.String(), c.text)
		require.Equal(t, c.status == http.StatusServiceUnavailable, w.Header().Get("Retry-After") != "", c.text)
	}
	require.Contains(t, logged.String(), "a secret")
}

// emptyView has applied nothing.
type emptyView struct{}

func (emptyView) Snapshot(ctx context.Context, _ waltz.Partition, _ string, read func(context.Context, struct{}, txcontext.State) error) error {
	return read(ctx, struct{}{}, txcontext.State{Mark: waltz.None, Done: waltz.None})
}

func (emptyView) WaitFor(context.Context, waltz.Partition, waltz.ID) error { return nil }

func TestOnlyARequestWithAKeyIsRepeatedAfterAnUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := waltztest.New(t, 1)
		runner, err := txcontext.NewRunner(log.Client(), emptyView{}, txcontext.Options{})
		require.NoError(t, err)
		defer runner.Close()
		put := func(_ context.Context, _ struct{}, b *txcontext.Builder) error {
			return waltz.NewKind[int]("counted").Put(b, 1)
		}
		answer := func(key string) string {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := runner.Run(ctx, txcontext.Work[struct{}]{Key: key, Request: 1, Execute: put})
			w := httptest.NewRecorder()
			serve.Answers{Logger: slog.New(slog.DiscardHandler)}.Write(w, nil, err)
			return fmt.Sprintf("%d %q %s", w.Code, w.Header().Get("Retry-After"), w.Body)
		}
		require.Regexp(t, "^200", answer(""))
		log.Delay(time.Hour)
		defer log.Delay(0)

		assert.Regexp(t, `^500 "" .*not known.*twice`, answer(""))
		assert.Regexp(t, `^503 "1" .*not known.*same Idempotency-Key`, answer("k"))
	})
}

func TestARequestBeyondALimitIsTheCallersMistake(t *testing.T) {
	client := waltztest.New(t, 1).Client()
	var locks []waltz.Lock
	for id := range uint64(257) {
		locks = append(locks, waltz.Lock{LockID: waltz.LockName("item").ID(id), Mode: waltz.LockWrite})
	}

	for _, c := range []struct {
		tx     waltz.Transaction
		status int
		text   string
	}{
		{waltz.Transaction{Key: strings.Repeat("k", 256)}, http.StatusBadRequest, "at most 255 bytes"},
		{waltz.Transaction{Key: "\xff"}, http.StatusBadRequest, "UTF-8"},
		{waltz.Transaction{Locks: locks}, http.StatusRequestEntityTooLarge, "too many locks"},
	} {
		_, err := client.Append(t.Context(), 0, c.tx)
		status, text := serve.Answers{}.Status(err)

		require.Equal(t, c.status, status, err)
		require.Contains(t, text, c.text)
	}
}
