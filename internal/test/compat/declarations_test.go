//go:build compat

package compat

import (
	"context"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sqldb"
)

const oneCent = `{"Account":"a1","Amount":1}`

// catalog is the result of waltz service list.
type catalog struct {
	Builds []struct {
		Service, ID string
		Declares    map[string][]string
		Databases   []struct{ ID, Site string }
	}
	Findings    []struct{ Text string }
	Differences []struct{ Column, At string }
	Sinks       map[string][]string
	Comparisons []struct{ Last string }
}

func listServices(t *testing.T, r *release, log string) catalog {
	t.Helper()
	return decode[catalog](t, run(t, r.waltz(t), "service", "list", "--log", log, "--output", "json"))
}

// A stopped service of one release has published its declarations. A service of the other release commits
// what the first can apply, and refuses a new shared kind until the first declares it, too.
func TestPublishedDeclarations(t *testing.T) {
	eachDirection(t, checkDeclarations, func(t *testing.T, first, second *release) {
		onOwnLogs(t, func(t *testing.T, newLog func() string) {
			log := newLog()
			cards := newWallet(t, log, newSQLite(t)).with("WALLET_SERVICE=cards")
			publishing := cards.serve(first)
			publishing.post(http.StatusOK, "/deposits", "", oneCent)
			publishing.interrupt()

			published := listServices(t, first, log)
			require.Len(t, published.Builds, 1)
			require.Equal(t, published, listServices(t, second, log))

			wallet := newWallet(t, log, newSQLite(t)).with("WALLET_REFUNDS=true").serve(second)
			wallet.post(http.StatusOK, "/deposits", "", oneCent)
			require.Empty(t, listServices(t, first, log).Findings, "both releases describe the shared table alike")
			wallet.post(http.StatusServiceUnavailable, "/refunds", "", oneCent)
			wallet.until(t, func(context.Context) error {
				if len(listServices(t, first, log).Findings) == 0 {
					return errors.New("the list does not say that the wallet waits")
				}
				return nil
			})

			publishing = cards.with("WALLET_REFUNDS=true").serve(first)
			_, err := wallet.postUntilDone("/refunds", "refund", oneCent)
			require.NoError(t, err)
			require.JSONEq(t, "1", publishing.get("/accounts/a1"))
		})
	})
}

// The last release without sites shares a site's database, and drops what it does not know whenever it writes.
func TestSitesBesideARelease(t *testing.T) {
	t.Parallel()
	old, now := find(t, sixthRelease), find(t, checkout)
	_, log := startLog(t, old, t.TempDir())
	a := newWallet(t, log, newSQLite(t)).with("WALTZ_SITE=a")
	b := newWallet(t, log, newSQLite(t)).with("WALTZ_SITE=b", "WALLET_REFUNDS=true")
	upgraded := a.serve(now)
	standby := b.serve(now)
	released := a.serve(old)
	for _, i := range []*instance{released, upgraded, standby} {
		i.post(http.StatusOK, "/deposits", "", oneCent)
	}

	require.Regexp(t, `site .*a.* lacks the kind`, standby.post(http.StatusServiceUnavailable, "/refunds", "", oneCent))
	require.JSONEq(t, "3", released.get("/accounts/a1"))

	released.interrupt()
	upgraded.interrupt()
	rolledBack := a.with("WALLET_REFUNDS=true").serve(old)
	_, err := standby.postUntilDone("/refunds", "refund", oneCent)
	require.NoError(t, err)
	require.JSONEq(t, "2", rolledBack.get("/accounts/a1"))
}

// The last release without digests publishes none, and drops the recorded differences whenever it writes.
func TestCopiesBesideARelease(t *testing.T) {
	t.Parallel()
	old, now := find(t, sixthRelease), find(t, checkout)
	_, log := startLog(t, old, t.TempDir())
	ours, theirs := newSQLite(t), newSQLite(t)
	cards := newWallet(t, log, theirs).with("WALLET_SERVICE=cards").serve(old)
	wallet := newWallet(t, log, ours).serve(now)
	wallet.post(http.StatusOK, "/deposits", "", oneCent)
	for _, db := range []string{ours, theirs} {
		awaitRows(t, cards.daemon, db, "SELECT balance FROM accounts", "1")
	}
	wallet.interrupt()
	require.Empty(t, listServices(t, now, log).Findings)

	require.NoError(t, sqldb.Exec(t.Context(), theirs, "UPDATE accounts SET balance = 2"))
	cards.interrupt()
	out, err := exec.CommandContext(t.Context(), now.waltz(t), "service", "compare", "--record", "--log", log, "--db", ours, "--db", theirs).CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "is recorded")

	wallet = newWallet(t, log, ours).serve(now)
	cards = newWallet(t, log, theirs).with("WALLET_SERVICE=cards").serve(old)
	cards.interrupt()
	wallet.interrupt()
	require.Regexp(t, "disagree on the values of accounts.balance", listServices(t, now, log).Findings)
}

// The checkout moves a log with the declarations that are in a release's backup.
func TestDeclarationsInABackup(t *testing.T) {
	eachBaseline(t, checkDeclarations, func(t *testing.T, old, now *release) {
		_, log := startLog(t, old, t.TempDir())
		wallet := newWallet(t, log, newSQLite(t)).serve(old)
		wallet.post(http.StatusOK, "/deposits", "", oneCent)
		wallet.interrupt()
		published := listServices(t, old, log)
		require.Len(t, published.Builds, 1)

		backup := filepath.Join(t.TempDir(), "backup")
		restored := servers.PostgreSQL(t).NewDatabase(t)
		run(t, old.waltz(t), "log", "seal", "--log", log)
		run(t, old.waltz(t), "backup", "run", "--log", log, "--to", backup)
		run(t, now.waltz(t), "restore", "--from", backup, "--move-from", log, "--into", restored)

		require.Equal(t, published, listServices(t, now, restored))
	})
}

// The commands for several services show the fields that they had in a release.
func TestOutputForSeveralServices(t *testing.T) {
	eachBaseline(t, checkOutput, func(t *testing.T, old, now *release) {
		show := func(r *release) []string {
			_, log := startLog(t, r, t.TempDir())
			dbs := map[string]string{"wallet": newSQLite(t), "cards": newSQLite(t)}
			wallet := newWallet(t, log, dbs["wallet"]).with("WALTZ_SITE=a").serve(r)
			cards := newWallet(t, log, dbs["cards"]).with("WALLET_SERVICE=cards").serve(r)
			wallet.post(http.StatusOK, "/deposits", "", oneCent)
			for _, db := range dbs {
				awaitRows(t, cards.daemon, db, "SELECT balance FROM accounts", "1")
			}

			s := &session{t: t, r: r}
			s.show("service compare", "--log", log, "--db", dbs["wallet"], "--db", dbs["cards"])
			s.show("service list", "--log", log)
			s.note("plan prints ", decode[any](t, newWallet(t, log, newSQLite(t)).with("WALTZ_SITE=b").command(r, 0, "plan")))
			cards.interrupt()

			execute(t, dbs["cards"], "UPDATE accounts SET balance = 2")
			compare := []string{"service", "compare", "--record", "--log", log, "--db", dbs["wallet"], "--db", dbs["cards"], "--output", "json"}
			out, err := try(patient(t), r.waltz(t), compare...)
			require.Error(t, err)
			s.note("waltz service compare prints ", decode[any](t, out))
			listSink(t, r, log)
			s.show("service list", "--log", log)
			s.show("service retire", "--sink", "deposits", "--log", log)
			s.show("service retire", "cards", "--force", "--log", log)

			// Only a slow run lasts until a window is compared. TestDigestsOfEqualCopies reads this field.
			return slices.DeleteFunc(s.shown, func(field string) bool { return strings.Contains(field, ".comparisons[].last ") })
		}
		requireNoBreaks(t, old, "several services", without(show(old), show(now)))
	})
}

// listSink runs the sink "deposits" until it has published the fields that it reads.
func listSink(t *testing.T, r *release, log string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "deposits.yaml")
	require.NoError(t, os.WriteFile(file, []byte(`sink: deposits
source: { record: { Account: text } }
views: [{ table: deposits, key: { account: d.Account }, count: times }]
`), 0o600))

	sink := start(t, r.waltz(t), "sink", "run", file, "--log", log, "--db", newSQLite(t))
	sink.until(t, func(context.Context) error {
		if len(listServices(t, r, log).Sinks) == 0 {
			return errors.New("the list has no sink")
		}
		return nil
	})
	sink.stop(t)
}
