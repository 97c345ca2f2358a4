package compat

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// deployment is an application in the folder apps, with its variables. Each release can run it.
type deployment struct {
	t         *testing.T
	variables []string // NAME=value
}

func deploy(t *testing.T, app, log, db string) deployment {
	return deployment{t, []string{"APP=" + app, "WALTZ_LOG=" + log, "WALTZ_DB=" + db, "WALTZ_TIMEOUT=2m"}}
}

// with returns the deployment with more variables. They replace earlier ones with the same names.
func (d deployment) with(variables ...string) deployment {
	d.variables = slices.Concat(d.variables, variables)
	return d
}

// envArgs returns the arguments with which env runs a release's build, with no other variables.
func (d deployment) envArgs(r release, args ...string) []string {
	return slices.Concat([]string{"-i", fmt.Sprint("EDITION=", r.edition)}, d.variables, []string{r.apps(d.t)}, args)
}

// try runs the application to its end.
func (d deployment) try(r release, args ...string) (string, error) {
	args = d.envArgs(r, args...)
	return try(patient(d.t), "env", args...)
}

// run is like try, for a run that must succeed.
func (d deployment) run(r release, args ...string) string {
	d.t.Helper()
	return run(d.t, "env", d.envArgs(r, args...)...)
}

// serve starts an instance, and waits until it is ready.
func (d deployment) serve(r release) *instance {
	d.t.Helper()
	return startInstance(d.t, "env", d.envArgs(r)...)
}

// instance is a running instance of an application.
type instance struct {
	*daemon
	t       *testing.T
	address string // host:port
}

func startInstance(t *testing.T, program string, args ...string) *instance {
	t.Helper()
	address := dbtest.FreeAddress(t)
	d := start(t, program, append(args, "--listen", address)...)
	d.serves(t, "http://"+address+"/readyz")
	return &instance{daemon: d, t: t, address: address}
}

// get returns the answer to a GET, which must succeed.
func (i *instance) get(path string) string {
	i.t.Helper()
	return i.send(http.StatusOK, "GET", path, "", "")
}

// post returns the answer to a POST, which must have the wanted status. The key may be empty.
func (i *instance) post(want int, path, key, body string) string {
	i.t.Helper()
	return i.send(want, "POST", path, key, body)
}

func (i *instance) send(want int, method, path, key, body string) string {
	i.t.Helper()
	status, answer, err := request(patient(i.t), method, "http://"+i.address+path, key, body)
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

	if err == nil && status >= http.StatusMultipleChoices {
		err = fmt.Errorf("status %d: %s", status, answer)
	}
	return answer, err
}

// place is the position of a transaction, as a service answers it.
type place struct{ Partition, ID int }

func position(t *testing.T, answer string) place {
	t.Helper()
	require.Contains(t, answer, `"partition":`)
	require.Contains(t, answer, `"id":`)
	return decode[place](t, answer)
}
