//go:build compat

package compat

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// Instances of a release and of the checkout reach each other with listen=auto, and compete for one row
// through an upgrade and a rollback. Requests are forwarded, but only to an owner of the same build.
func TestDirectConnectionsAndForwarding(t *testing.T) {
	eachBaseline(t, checkDirectConnections, func(t *testing.T, old, now *release) {
		db := servers.PostgreSQL(t).NewDatabase(t)
		log := withParameters(t, db, "listen=auto&advertise=127.0.0.1&partitions=1")
		account := &busyAccount{t: t, wallet: newWallet(t, log, db)}

		before := account.servePair(old)
		after := account.servePair(now)
		awaitDirect(t, after)
		account.depositUntilForwarded(slices.Concat(before, after))

		for _, i := range before {
			i.interrupt()
		}
		account.depositUntilForwarded(after)

		// In the rollback, the checkout owns the partition.
		before = account.servePair(old)
		awaitDirect(t, before)
		account.depositUntilForwarded(slices.Concat(before, after))
	})
}

// awaitDirect waits until instances that have just joined reach the owner directly. Their requests would also
// succeed through the relay, and the status says "direct" until an instance reports otherwise.
func awaitDirect(t *testing.T, joined []depositor) {
	t.Helper()
	for _, d := range joined {
		d.says(t, "connected to an instance directly", 1)
	}
}

// busyAccount is an account of the wallet into which all instances deposit.
type busyAccount struct {
	t       *testing.T
	wallet  deployment
	balance int
}

// depositor is an instance of the wallet.
type depositor struct {
	*instance
	release *release
	monitor string // host:port
}

// servePair starts two instances, so that an owner has another instance of its build.
func (a *busyAccount) servePair(r *release) (pair []depositor) {
	for range 2 {
		monitor := dbtest.FreeAddress(a.t)
		pair = append(pair, depositor{a.wallet.serve(r, "--metrics-listen", monitor), r, monitor})
	}
	return pair
}

// depositUntilForwarded keeps all instances busy until one has forwarded a request, and checks the balance.
func (a *busyAccount) depositUntilForwarded(all []depositor) {
	a.t.Helper()
	earlier := a.forwarded(all)
	all[0].until(a.t, func(context.Context) error {
		for range 5 {
			a.depositAtOnce(slices.Repeat(all, 4))
		}
		if a.forwarded(all) == earlier {
			return errors.New("no request was forwarded")
		}
		return nil
	})

	for _, d := range all {
		require.JSONEq(a.t, fmt.Sprint(a.balance), d.get("/accounts/a1"))
	}
}

func (a *busyAccount) depositAtOnce(all []depositor) {
	answers := make([]string, len(all))
	errs := make([]error, len(all))
	var callers sync.WaitGroup
	for n, d := range all {
		callers.Go(func() { answers[n], errs[n] = d.postUntilDone("/deposits", rand.Text(), oneCent) })
	}
	callers.Wait()

	require.NoError(a.t, errors.Join(errs...))
	a.balance += len(all)
	for n, d := range all {
		require.Equal(a.t, d.release.name, decode[struct{ DecidedBy string }](a.t, answers[n]).DecidedBy)
	}
}

var forwardedTotal = regexp.MustCompile(`(?m)^waltz_service_forwarded_total\{.*\} (\d+)$`)

// forwarded returns how many requests of some instances an owner has committed for them.
func (a *busyAccount) forwarded(all []depositor) (sum int) {
	for _, d := range all {
		_, text, err := request(patient(a.t), "GET", "http://"+d.monitor+"/metrics", "", "")
		require.NoError(a.t, err)
		require.Regexp(a.t, forwardedTotal, text)

		n, err := strconv.Atoi(forwardedTotal.FindStringSubmatch(text)[1])
		require.NoError(a.t, err)
		sum += n
	}
	return sum
}
