package main

import (
	"context"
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
	metrics, err := l.get(ctx, "/metrics")
	if err != nil {
		return 0, err
	}

	const metric = "ledger_retries_total"
	for line := range strings.SplitSeq(metrics, "\n") {
		if value, found := strings.CutPrefix(line, metric+" "); found {
			return strconv.Atoi(value)
		}
	}
	return 0, fmt.Errorf("the %s has no metric %s", l.name, metric)
}

// get returns the body of an answer. Any status but 200 is an error.
func (l *ledger) get(ctx context.Context, path string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, l.url()+path, nil)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if err != nil {
		return "", err
	}
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("GET %s: %s: %s", request.URL, response.Status, body)
	}
	return string(body), nil
}
