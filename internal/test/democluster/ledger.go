package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// ledgerView is the name under which a ledger stores its high-water marks.
const ledgerView = "ledger"

// ledger is an instance of ledger serve, with a database of its own.
type ledger struct {
	*process.Child // the present run, or the last one
	name, listen   string
	db             database
	earlierRetries int // of a run that was killed
}

// addLedger gives a new ledger its database and its port.
func (d *demo) addLedger(system string, server *dbtest.Server) error {
	db, err := d.createDatabase(server, "ledger")
	if err != nil {
		return err
	}
	ports, err := process.FreePorts(1)
	if err != nil {
		return err
	}

	d.ledgers = append(d.ledgers, &ledger{name: "ledger on " + system, listen: process.Address(ports[0]), db: db})
	return nil
}

// startLedger starts a ledger, and waits until it is ready.
func (d *demo) startLedger(ctx context.Context, l *ledger) (err error) {
	cmd := d.ledgerCommand("serve", "--log", d.cluster.Address, "--db", l.db.address, "--listen", l.listen)
	l.Child, err = d.start(l.name, cmd)
	if err != nil {
		return err
	}

	err = process.Until(ctx, l.Alive, func(ctx context.Context) error {
		_, err := l.get(ctx, "/readyz")
		return err
	})
	if err != nil {
		return fmt.Errorf("start the %s: %w", l.name, err)
	}
	return nil
}

func (l *ledger) url() string { return "http://" + l.listen }

// retries returns how often the present run has executed a transaction context again.
func (l *ledger) retries(ctx context.Context) (int, error) {
	const metric = "ledger_retries_total"
	n, found, err := l.counter(ctx, metric)
	if err == nil && !found {
		return 0, fmt.Errorf("the %s has no metric %s", l.name, metric)
	}
	return n, err
}

// conflicts returns how many transactions of the present run the log has refused because of a lock.
func (l *ledger) conflicts(ctx context.Context) (int, error) {
	n, _, err := l.counter(ctx, `waltz_client_appends_total{outcome="conflict"}`) // it appears with the first conflict
	return n, err
}

func (l *ledger) counter(ctx context.Context, series string) (n int, found bool, _ error) {
	metrics, err := l.get(ctx, "/metrics")
	if err != nil {
		return 0, false, err
	}

	for line := range strings.SplitSeq(metrics, "\n") {
		if value, found := strings.CutPrefix(line, series+" "); found {
			n, err := strconv.Atoi(value)
			return n, true, err
		}
	}
	return 0, false, nil
}

// openAccount opens an account, and returns its partition.
func (l *ledger) openAccount(ctx context.Context, account int, depositMinor int64) (partition int, _ error) {
	a, err := l.send(ctx, http.MethodPut, fmt.Sprint("/v1/accounts/", account), "", fmt.Sprintf(`{"deposit_minor":%d}`, depositMinor))
	if err != nil {
		return 0, err
	}
	if a.status != http.StatusCreated {
		return 0, fmt.Errorf("open account %d: %v", account, a)
	}

	var opened struct{ Partition int }
	err = json.Unmarshal([]byte(a.body), &opened)
	return opened.Partition, err
}

// get returns the body of an answer. Any status but 200 is an error.
func (l *ledger) get(ctx context.Context, path string) (string, error) {
	a, err := l.send(ctx, http.MethodGet, path, "", "")
	if err != nil {
		return "", err
	}
	if a.status != http.StatusOK {
		return "", fmt.Errorf("GET %s%s: %v", l.url(), path, a)
	}
	return a.body, nil
}

// answer is a ledger's answer to an HTTP request.
type answer struct {
	status int
	body   string
}

func (a answer) statusLine() string { return fmt.Sprint(a.status, " ", http.StatusText(a.status)) }

func (a answer) String() string { return a.statusLine() + ": " + strings.TrimSpace(a.body) }

// send sends a request. The idempotency key and the body of JSON may be empty.
func (l *ledger) send(ctx context.Context, method, path, key, body string) (answer, error) {
	request, err := http.NewRequestWithContext(ctx, method, l.url()+path, strings.NewReader(body))
	if err != nil {
		return answer{}, err
	}
	if body != "" {
		request.Header.Set("Content-Type", "application/json")
	}
	if key != "" {
		request.Header.Set("Idempotency-Key", key)
	}

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return answer{}, err
	}
	defer response.Body.Close()

	text, err := io.ReadAll(response.Body)
	return answer{response.StatusCode, string(text)}, err
}
