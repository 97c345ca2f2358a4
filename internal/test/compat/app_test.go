//go:build compat

package compat

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

var (
	appCommand  = regexp.MustCompile(`(?m)^  ([a-z]+) +[a-z]+\b`)
	appFlag     = regexp.MustCompile(`(?m)^  (--[\w-]+) ([A-Z]*) .*?(?: \(default ([^()]*)\))?$`)
	appVariable = regexp.MustCompile(`WALTZ_\w+`)
)

// The help of a program on app.Main still has each command, variable and flag, with its default.
func TestAppFlags(t *testing.T) {
	eachBaseline(t, checkAppInterface, func(t *testing.T, old, now *release) {
		show := func(r *release) []string {
			page := run(t, r.application(t, "hall"), "--help")

			shown := appVariable.FindAllString(page, -1)
			for _, m := range appCommand.FindAllStringSubmatch(page, -1) {
				shown = append(shown, "command "+m[1])
			}
			for _, m := range appFlag.FindAllStringSubmatch(page, -1) {
				shown = append(shown, fmt.Sprintf("%s %s (%s)", m[1], m[2], m[3]))
			}
			return shown
		}

		before := show(old)

		require.Subset(t, before, []string{"WALTZ_DB", "command migrate", "command reaction", "--timeout TIME (30s)", "--version  ()", "--provider URL ()"})
		requireNoBreaks(t, old, "app flags", without(before, show(now)))
	})
}

// A program on app.Main has the exit codes, JSON fields, routes and metrics that it had with a release.
// It serves its log, so its metrics depend on where that is.
func TestAppOutput(t *testing.T) {
	eachBaseline(t, checkAppInterface, func(t *testing.T, old, now *release) {
		onOwnLogs(t, func(t *testing.T, newLog func() string) {
			before := appOutput(t, old, newLog())
			after := appOutput(t, now, newLog())

			requireNoBreaks(t, old, "app", without(before, after))
		})
	})
}

// appOutput deploys the hall on a new log, and returns what it shows.
func appOutput(t *testing.T, r *release, log string) []string {
	db := newSQLite(t)
	h := newHall(t, nil).with("WALTZ_LOG="+log, "WALTZ_DB="+db)
	s := &session{t: t, r: r}
	note := func(what, result string) { s.note(what+" prints ", decode[any](t, result)) }

	h.command(r, 2, "no-such-command")
	note("--version", h.command(r, 0, "--version"))
	note("the first plan", h.command(r, 0, "plan"))
	note("migrate", h.command(r, 0, "migrate"))

	monitor := dbtest.FreeAddress(t)
	serving := h.serve(r, "--metrics-listen", monitor)
	serving.serves(t, "http://"+monitor+"/healthz")
	serving.serves(t, "http://"+monitor+"/readyz")
	c := newCaller(t, "http://"+serving.address)
	c.play("hall.txt")
	awaitRows(t, serving.daemon, db, mails, "A1|1")
	metrics := metricsOf(t, "the program", monitor)

	note("commit", h.command(r, 0, "commit", "mailed", `{"Seat":"A1"}`))
	awaitRows(t, serving.daemon, db, mails, "A1|2")
	note("history", h.command(r, 0, "history", "seats", "A1"))
	serving.awaitHeartbeats(r, log, db, 1)
	serving.until(t, func(ctx context.Context) error {
		status, err := try(ctx, "env", h.envArgs(r, "status", "--output", "json")...)
		if err == nil {
			note("status", status)
		}
		return err
	})
	s.show("reaction pause", "--reaction", "mail", "--log", log, "--db", db)
	note("reaction list", h.command(r, 0, "reaction", "list"))
	s.show("reaction resume", "--reaction", "mail", "--log", log, "--db", db)
	if strings.HasPrefix(log, "postgres") {
		s.show("log promote", "--log", log, "--move-to", log)
	}

	note("the plan of a takeover", h.with("HALL_FENCE=1").command(r, 0, "plan"))
	note("verify", h.command(r, 0, "verify"))

	// A running instance might record the damage at any time.
	serving.interrupt()
	execute(t, db, "UPDATE seats SET customer = 18")
	note("history of a wrong row", h.command(r, 1, "history", "seats", "A1"))
	note("verify of a wrong row", h.command(r, 1, "verify", "--record"))
	note("verify of known damage", h.command(r, 1, "verify"))

	// The findings of a status come and go on a busy machine. Its risks have the same type.
	s.shown = slices.DeleteFunc(s.shown, func(field string) bool { return strings.HasPrefix(field, "status prints .parts[].findings") })
	return slices.Concat(s.shown, c.shown, metrics)
}

// The checkout continues in the folder of a release's dev, with the records of edition 2: the samples
// of apply functions, and stable effect keys.
func TestAppDevData(t *testing.T) {
	eachBaseline(t, checkAppData, func(t *testing.T, old, now *release) {
		dir := t.TempDir()
		db := "sqlite://" + filepath.Join(dir, "hall.db")
		h := newHall(t, map[string]int{callPath(old, "open"): http.StatusServiceUnavailable})
		edited := h.with("HALL_EDITED=true")

		dev := h.serve(old, "dev", "--dir", dir)
		first := dev.book("done")
		dev.book("open")
		awaitRows(t, dev.daemon, db, mails, "done|1", "open|0")
		h.awaitCall(dev, old, "open")
		dev.until(t, func(ctx context.Context) error {
			plan, err := try(ctx, "env", edited.envArgs(old, "plan", "--dir", dir, "--output", "json")...)
			if !strings.Contains(plan, `"refusal"`) {
				return errors.Join(errors.New("the release has stored no sample yet"), err)
			}
			return nil
		})
		dev.stop(t)

		refusal := func(r *release) []string {
			s := &session{t: t, r: r}
			s.fieldsOf("a refused plan", edited.command(r, 1, "plan", "--dir", dir))
			return s.shown
		}
		requireNoBreaks(t, old, "refusal", without(refusal(old), refusal(now)))

		dev = h.serve(now, "dev", "--dir", dir)
		require.Equal(t, first, dev.book("done"), "the idempotency key is known")
		dev.post(http.StatusConflict, "/bookings", "", booking("done"))
		dev.book("later")
		awaitRows(t, dev.daemon, db, mails, "done|1", "later|1", "open|1")
		dev.stop(t)

		h.requireOneKey(old, now, "open")
		require.Empty(t, h.provider.keysOf(now, "done"))
		h.command(now, 0, "verify", "--dir", dir)
	})
}

// Two services share a log in a folder, and change their releases one at a time. So each release
// follows the transactions of the other, skips those that it does not know, and uses the other's socket.
func TestTwoServicesOnOneLog(t *testing.T) {
	eachBaseline(t, checkTwoServices, func(t *testing.T, old, now *release) {
		shared := newHall(t, nil).with("WALTZ_LOG=" + embeddedLog(t))
		sellerDB := newSQLite(t)
		loyaltyDB := newSQLite(t)
		seller := shared.with("WALTZ_DB=" + sellerDB)
		loyalty := shared.with("WALTZ_DB="+loyaltyDB, "HALL_SERVICE=loyalty")

		selling := seller.serve(old)
		following := loyalty.serve(old)
		sell := func(n int) {
			t.Helper()
			selling.book(fmt.Sprint("A", n))
			awaitRows(t, following.daemon, loyaltyDB, "SELECT v.total, r.total FROM visits v, rewards r", fmt.Sprintf("%d|%[1]d", n))
		}
		sell(1)

		following.interrupt()
		following = loyalty.serve(now)
		sell(2)

		selling.interrupt()
		selling = seller.serve(now)
		sell(3)

		following.interrupt()
		following = loyalty.serve(old)
		sell(4)

		awaitRows(t, selling.daemon, sellerDB, mails, "A1|1", "A2|1", "A3|1", "A4|1")
		for db, service := range map[string]deployment{sellerDB: seller, loyaltyDB: loyalty} {
			service.command(now, 0, "verify")
			require.Empty(t, selectRows(t, db, "SELECT transaction_id FROM waltz_dead_letters"))
		}
	})
}
