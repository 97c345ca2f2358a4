//go:build compat

package compat

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// instance is a running instance of an application.
type instance struct {
	*daemon
	t       *testing.T
	address string // host:port
}

// startService starts an application with a free port as its last argument, and waits until it is
// ready.
func startService(t *testing.T, program string, args ...string) *instance {
	t.Helper()
	address := dbtest.FreeAddress(t)
	d := start(t, program, append(args, address)...)
	d.serves(t, "http://"+address+"/readyz")
	return &instance{daemon: d, t: t, address: address}
}

// get returns the answer to a GET, which must succeed.
func (i *instance) get(path string) string {
	i.t.Helper()
	status, answer, err := request(patient(i.t), "GET", "http://"+i.address+path, "", "")
	require.NoError(i.t, err)
	require.Equal(i.t, http.StatusOK, status, answer)
	return answer
}

// post returns the answer to a POST, which must have the wanted status. The key may be empty.
func (i *instance) post(want int, path, key, body string) string {
	i.t.Helper()
	status, answer, err := request(patient(i.t), "POST", "http://"+i.address+path, key, body)
	require.NoError(i.t, err)
	require.Equal(i.t, want, status, answer)
	return answer
}

// postUntilDone repeats a POST after each 503, as a caller should. Any goroutine may call it.
func (i *instance) postUntilDone(path, key, body string) (answer string, err error) {
	var status int
	err = process.Until(patient(i.t), i.Alive, func(ctx context.Context) (err error) {
		status, answer, err = request(ctx, "POST", "http://"+i.address+path, key, body)
		if status == http.StatusServiceUnavailable {
			return errors.New(answer)
		}
		return err
	})

	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("status %d: %s", status, answer)
	}
	return answer, err
}

// awaitHeartbeats waits until a release's service status lists so many ready instances.
func (i *instance) awaitHeartbeats(r *release, log, db string, ready int) {
	i.t.Helper()
	waltz := r.waltz(i.t)

	i.until(i.t, func(ctx context.Context) error {
		status, err := try(ctx, waltz, "service", "status", "--log", log, "--db", db)
		if strings.Count(status, "  ready\n") != ready {
			return errors.Join(errors.New(status), err)
		}
		return err
	})
}

// place is the position of a transaction, as a service answers it.
type place struct{ Partition, ID int }

func position(t *testing.T, answer string) place {
	t.Helper()
	require.Contains(t, answer, `"partition":`)
	require.Contains(t, answer, `"id":`)
	return decode[place](t, answer)
}
