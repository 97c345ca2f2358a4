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

// hall is a deployment of the application hall, which each release can run.
type hall struct {
	t         *testing.T
	provider  *provider
	variables []string // NAME=value
}

// newHall returns a deployment without addresses. The failures are those of newProvider.
func newHall(t *testing.T, failures map[string]int) hall {
	return hall{t: t, provider: newProvider(t, failures), variables: []string{"WALTZ_TIMEOUT=2m"}}
}

// with returns the deployment with more variables.
func (h hall) with(variables ...string) hall {
	h.variables = slices.Concat(h.variables, variables)
	return h
}

// envArgs returns the arguments with which env runs a release's build, with no other variables.
func (h hall) envArgs(r *release, args ...string) []string {
	program := []string{r.application(h.t, "hall"), "--provider", h.provider.URL + "/" + r.name}
	return slices.Concat([]string{"-i"}, h.variables, program, args)
}

// serve starts an instance, and waits until it is ready.
func (h hall) serve(r *release, args ...string) *instance {
	h.t.Helper()
	return startService(h.t, "env", append(h.envArgs(r, args...), "--listen")...)
}

// command runs a command that must end with an exit code, and returns its JSON.
func (h hall) command(r *release, code int, args ...string) string {
	h.t.Helper()
	out, err := try(patient(h.t), "env", append(h.envArgs(r, args...), "--output", "json")...)

	if exit, failed := errors.AsType[*exec.ExitError](err); failed {
		require.Equal(h.t, code, exit.ExitCode(), "%v\n%s", err, out)
	} else {
		require.NoError(h.t, err)
		require.Zero(h.t, code, "%s of %s has succeeded: %s", args, r.name, out)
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
func (h hall) awaitCall(i *instance, r *release, seat string) {
	h.t.Helper()
	i.until(h.t, func(context.Context) error {
		if len(h.provider.keysOf(r, seat)) == 0 {
			return errors.New("the provider has had no call for " + seat)
		}
		return nil
	})
}

// requireOneKey checks that two releases have called the provider for a seat, with the same key.
func (h hall) requireOneKey(old, now *release, seat string) {
	h.t.Helper()
	require.Len(h.t, h.provider.keysOf(old, seat), 1)
	require.Equal(h.t, h.provider.keysOf(old, seat), h.provider.keysOf(now, seat), "the key for %s", seat)
}

// interrupt is like stop, but sends SIGINT, after which app.Main does not wait for a load balancer.
func (i *instance) interrupt() {
	i.t.Helper()
	require.NoError(i.t, i.Stop(patient(i.t), syscall.SIGINT))
	require.Zero(i.t, i.State().ExitCode())
}
