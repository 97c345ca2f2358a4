package failover

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

// requestMax limits each request. It is above the limits of the bank and the gateway.
const requestMax = 12 * time.Second

func get(ctx context.Context, url string) ([]byte, error) {
	return call(ctx, http.MethodGet, url, "", nil)
}

// statusError is an answer with another status than 200.
type statusError struct {
	error
	code int
}

// unsettled reports whether the service is unavailable, or does not know the outcome. Without a key, the latter is a 500.
func (e *statusError) unsettled() bool {
	return e.code == http.StatusServiceUnavailable || strings.Contains(e.Error(), "it is not known whether this was done")
}

// call returns the body of the answer. Any status but 200 is an error.
func call(ctx context.Context, method, url, key string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestMax)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if key != "" {
		r.Header.Set("Idempotency-Key", key)
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		err = &statusError{fmt.Errorf("%s %s: %s: %s", method, url, answer.Status, text), answer.StatusCode}
	}
	return text, err
}

// getBalances reads a report of the bank or of the gateway.
func getBalances(ctx context.Context, url string) (balances, error) {
	text, err := get(ctx, url)
	if err != nil {
		return nil, err
	}
	var page struct{ Rows []balance }
	if err := json.Unmarshal(text, &page); err != nil {
		return nil, fmt.Errorf("%s: %w", text, err)
	}
	accounts := balances{}
	for _, row := range page.Rows {
		accounts[row.Account] = account{row.Balance, row.Bookings}
	}
	return accounts, nil
}
