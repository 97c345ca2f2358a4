//go:build compat

package compat

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// deployment is an application on app.Main with its variables. Each release can run it.
type deployment struct {
	t         *testing.T
	folder    string
	provider  *provider // only the hall has one
	variables []string  // NAME=value
}

// newHall returns a deployment of the hall without addresses. The failures are those of newProvider.
func newHall(t *testing.T, failures map[string]int) deployment {
	return deployment{t: t, folder: "hall", provider: newProvider(t, failures)}
}

func newWallet(t *testing.T, log, db string) deployment {
	return deployment{t: t, folder: "wallet"}.with("WALTZ_LOG="+log, "WALTZ_DB="+db)
}

// with returns the deployment with more variables.
func (d deployment) with(variables ...string) deployment {
	d.variables = slices.Concat(d.variables, variables)
	return d
}

// envArgs returns the arguments with which env runs a release's build, with no other variables.
func (d deployment) envArgs(r *release, args ...string) []string {
	program := []string{r.application(d.t, d.folder)}
	if d.provider != nil {
		program = append(program, "--provider", d.provider.URL+"/"+r.name)
	}
	return slices.Concat([]string{"-i", "WALTZ_TIMEOUT=2m"}, d.variables, program, args)
}

// serve starts an instance, and waits until it is ready.
func (d deployment) serve(r *release, args ...string) *instance {
	d.t.Helper()
	return startService(d.t, "env", append(d.envArgs(r, args...), "--listen")...)
}

// command runs a command that must end with an exit code, and returns its JSON.
func (d deployment) command(r *release, code int, args ...string) string {
	d.t.Helper()
	out, err := try(patient(d.t), "env", append(d.envArgs(r, args...), "--output", "json")...)

	if exit, failed := errors.AsType[*exec.ExitError](err); failed {
		require.Equal(d.t, code, exit.ExitCode(), "%v\n%s", err, out)
	} else {
		require.NoError(d.t, err)
		require.Zero(d.t, code, "%s of %s has succeeded: %s", args, r.name, out)
	}
	return out
}

// book books a seat for customer 17. The seat is also the idempotency key.
func (i *instance) book(seat string) place {
	i.t.Helper()
	return position(i.t, i.post(http.StatusOK, "/bookings", seat, booking(seat)))
}

func booking(seat string) string { return fmt.Sprintf(`{"Seat":%q,"Customer":17}`, seat) }

// mails is the query for the number of outcomes that the effect of each booking has had.
const mails = "SELECT id, mails FROM seats"

// awaitCall waits until an instance of a release has called the provider for a seat.
func (d deployment) awaitCall(i *instance, r *release, seat string) {
	d.t.Helper()
	i.until(d.t, func(context.Context) error {
		if len(d.provider.keysOf(r, seat)) == 0 {
			return errors.New("the provider has had no call for " + seat)
		}
		return nil
	})
}

// requireOneKey checks that two releases have called the provider for a seat, with the same key.
func (d deployment) requireOneKey(old, now *release, seat string) {
	d.t.Helper()
	require.Len(d.t, d.provider.keysOf(old, seat), 1)
	require.Equal(d.t, d.provider.keysOf(old, seat), d.provider.keysOf(now, seat), "the key for %s", seat)
}

// interrupt is like stop, but sends SIGINT, after which app.Main does not wait for a load balancer.
func (i *instance) interrupt() {
	i.t.Helper()
	require.NoError(i.t, i.Stop(patient(i.t), syscall.SIGINT))
	require.Zero(i.t, i.State().ExitCode())
}
