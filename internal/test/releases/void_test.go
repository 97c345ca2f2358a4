package releases

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/memlog"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

func (s *site) fetch(id waltz.ID) *waltz.Committed {
	found, err := s.client.Fetch(s.t.Context(), 0, []waltz.ID{id})
	require.NoError(s.t, err)
	return &found[0]
}

// void declares a transaction void, and returns the ID of the record.
func (s *site) void(id waltz.ID) waltz.ID {
	return s.append(void.Transaction(s.fetch(id), "paid", "a mistake", "an operator"))
}

// letterCodes returns the ID, state and code of each letter.
func (s *site) letterCodes() (all []string) {
	const rest = ` FROM waltz_dead_letters ORDER BY transaction_id`
	states, codes := column[string](s, `SELECT state`+rest), column[string](s, `SELECT error_code`+rest)
	for i, id := range column[int](s, `SELECT transaction_id`+rest) {
		all = append(all, fmt.Sprint(id, " ", states[i], " ", codes[i]))
	}
	return all
}

func voiding(id waltz.ID) string {
	return fmt.Sprintf(`waltz log void --log "$LOG" --id %d --reason "$WHY"`, id)
}

func TestAViewThatStartsAfterTheRecordSkipsAVoidTransaction(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, system string) {
		s := newSite(t, newDatabase(t, system))
		s.put(paid, 1, account)
		wrong := s.append(waltz.Transaction{Header: paid.Header, Key: "a key", Data: []byte(`{"amount":2}`)})
		s.put(paid, 3, account)
		s.void(wrong)
		last := s.void(wrong)

		in := s.start(options(), on(paid)).reaches(last)

		require.Equal(t, []int{1, 3}, s.amounts())
		require.Equal(t, []string{"1 discarded void"}, s.letterCodes())
		require.Equal(t, []string{"a mistake", "an operator"}, []string{in.discards()[0].Reason, in.discards()[0].ChangedBy})
		require.Equal(t, []waltz.ID{wrong}, column[waltz.ID](s, `SELECT transaction_id FROM waltz_keys`))
		require.Empty(t, in.output.String())
	})
}

func TestNoHandlerGetsARecord(t *testing.T) {
	t.Parallel()
	everything := handler{sqlite: applier.OnHeaders(nil, func(c waltz.Committed) (waltz.ID, error) { return c.ID, nil },
		func(ctx context.Context, tx sqlite.Tx, ids []waltz.ID) error {
			for _, id := range ids {
				if _, err := tx.ExecContext(ctx, `INSERT INTO entries VALUES (?)`, id); err != nil {
					return err
				}
			}
			return nil
		}, nil)}
	for name, c := range map[string]struct {
		o applier.Options
		h handler
	}{
		"by default":             {applier.Options{}, on(paid)},
		"StopUnknown":            {applier.Options{UnknownHeaders: applier.StopUnknown}, on(paid)},
		"a lease":                {applier.Options{Mode: applier.ModeLease}, on(paid)},
		"batches of one":         {applier.Options{BatchTransactionsMax: 1, BatchBytesMax: 1}, on(paid)},
		"a handler of all kinds": {options(), everything},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, newSQLite(t))
			s.put(paid, 0)
			s.void(s.put(paid, 1))

			s.start(c.o, c.h).reaches(s.put(paid, 3))

			require.Equal(t, []int{0, 3}, s.amounts())
		})
	}
}

func TestAnAppliedVoidIsBadUntilARebuild(t *testing.T) {
	onSystems(t, dbtest.AnySystem(t), func(t *testing.T, system string) {
		s := newServedSite(t, newDatabase(t, system))
		other := s.beside(newSQLite(t))
		wrong := s.put(paid, 2, account)
		in := s.start(options(), on(paid)).reaches(wrong)
		unconcerned := other.start(options("paid"), on(refunded)).reaches(wrong)

		asked := s.fails(voiding(wrong))
		require.Regexp(t, `(?s)^If another service has applied.*open tasks.*\{"amount":2\}.*add --yes`, asked)
		require.Contains(t, s.succeeds(voiding(wrong)+" --yes"), "transaction 0:0 is void, as transaction 0:1 records")
		require.Contains(t, s.succeeds(voiding(wrong)), "as transaction 0:1 records", "it is not recorded twice")

		last := s.put(paid, 3, account)
		in.reaches(last).says("has applied a transaction that is void")
		s.succeeds(s.status().Turns(runbook.DeadLetters, "has applied the transaction 0:0.*rebuild it").Command)
		unconcerned.reaches(last)
		other.status().TurnsGreen()

		rebuilt := s.beside(newDatabase(t, system))
		rebuilt.start(options(), on(paid)).reaches(last)
		require.Equal(t, []int{3}, rebuilt.amounts())
		rebuilt.status().TurnsGreen()

		// Without a rebuild, the operator repairs the rows, and must verify them.
		s.exec(`DELETE FROM entries WHERE amount = 2`)
		require.Contains(t, s.fails(discarding("books", wrong)), "repair its rows by hand and verify it")
		require.Contains(t, s.fails(discarding("books", wrong)+" --repaired"), "the function Verify")
	})
}

func TestARunningViewSkipsATransactionThatArrivesWithItsRecord(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	log := memlog.New("log", 1)
	pay := func(data string) waltz.ID {
		return log.Append(0, waltz.Transaction{Header: paid.Header, Data: []byte(data)})
	}
	in := s.startOn(ownLog{Log: log}).reaches(pay(`{"amount":1}`))

	log.Hold(true)
	wrong := pay(`{"amount":2}`)
	record := log.Append(0, void.Transaction(&log.All(0)[wrong], "paid", "a mistake", "an operator"))
	log.Hold(false)

	in.reaches(record)
	require.Equal(t, []int{1}, s.amounts())
	require.Equal(t, []string{"1 discarded void"}, s.letterCodes())
}

func TestAWaitEndsWhenTheTransactionBecomesVoid(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	o := options()
	o.BatchTransactionsMax = 1 // so the feed never reaches the record
	in := s.start(o, on(paid))
	wrong := s.put(refunded, 1, account)
	in.waitsBefore(wrong)
	for range 5 {
		s.put(paid, 2)
	}

	in.reaches(s.void(wrong))

	require.Equal(t, []int{2, 2, 2, 2, 2}, s.amounts())
	in.stop()
	s.start(options(), on(paid), on(refunded)) // the handler is not late
}

func TestAVoidClosesADeadLetterAndFreesWhatItHolds(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, system string) {
		s := newSite(t, newDatabase(t, system))
		oneKey := func(waltz.Record[entry]) []string { return []string{"account"} }
		h := on(paid)
		o := options()
		o.Policy = applier.PolicyQuarantineKey
		wrong := s.put(paid, -1)
		in := s.start(o, handler{applier.Keyed(h.sqlite, oneKey), applier.Keyed(h.postgres, oneKey), applier.Keyed(h.mysql, oneKey)})
		in.reaches(s.put(paid, 2))
		require.Empty(t, s.amounts())

		in.reaches(s.void(wrong))

		require.Equal(t, []int{2}, s.amounts())
		require.Equal(t, []string{"0 discarded void"}, s.letterCodes())
		require.Equal(t, []int{0}, column[int](s, `SELECT open_letters FROM waltz_high_water_marks`))
	})
}

func TestAVoidFromBeforeALateHandlerIsNoAlarm(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	skipped := s.put(refunded, 1)
	s.start(options(), on(paid)).reaches(skipped).stop()
	in := s.start(options(), on(paid), on(refunded).fromNowOn())

	in.reaches(s.void(skipped))

	require.Equal(t, []string{"0 discarded void"}, s.letterCodes())
}

func TestARecordOfAnotherTransactionHasNoEffect(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	first := s.put(paid, 1)
	running := s.start(options(), on(paid)).reaches(first)
	imported := *s.fetch(first)
	imported.Data = []byte(`{"amount":7}`)
	s.append(waltz.Transaction{Header: void.Header, Data: []byte("no record")})

	last := s.append(void.Transaction(&imported, "paid", "a mistake", "an operator"))

	running.reaches(last).says("does not match")
	require.Empty(t, s.letterCodes())
	rebuilt := s.beside(newSQLite(t))
	rebuilt.start(options(), on(paid)).reaches(last)
	require.Equal(t, []int{1}, rebuilt.amounts())
}

func TestTheLogRefusesTheRecordOfALostTransaction(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	lost := *s.fetch(s.put(paid, 1))
	lost.Stamp++ // the log has another transaction with this ID now

	_, err := s.client.Append(t.Context(), 0, void.Transaction(&lost, "paid", "a mistake", "an operator"))

	require.ErrorIs(t, err, waltz.ErrDiverged)
}

func TestMemoryForgetsAVoidTransaction(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	first := s.put(paid, 1, account)
	in := s.start(applier.Options{}, on(paid)).reaches(first)
	read := s.cacheSum(in)
	_, err := read(patient(t), first)
	require.NoError(t, err)
	wrong := s.put(paid, -5, account)
	in.becomes(applier.StateStopped)
	require.Error(t, <-in.ended)
	sum, err := read(patient(t), wrong)
	require.NoError(t, err)
	require.Equal(t, -4, sum)

	record := s.void(wrong)

	// The tables have not met the record, so nobody can answer.
	_, err = read(brief(t), record)
	require.Error(t, err)
	in.run().becomes(applier.StateApplying) // until then, a wait ends with the error of the first run
	in.reaches(record)
	sum, err = read(patient(t), record)
	require.NoError(t, err)
	require.Equal(t, 1, sum)
}

func (s *site) verify(o applier.Options) error {
	o.Name = "books"
	migrate := func(ctx context.Context, db *sql.DB) error {
		_, err := db.ExecContext(ctx, createEntries)
		return err
	}
	result, err := sqlite.Verify(patient(s.t), s.client, s.db, o, verify.Options{Scratch: newSQLite(s.t), Migrate: migrate}, on(paid).sqlite)
	require.NoError(s.t, err)
	return result.Err()
}

func TestAVerificationSkipsAVoidTransaction(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	wrong := s.put(paid, 2)
	s.start(options(), on(paid)).reaches(wrong).stop()
	record := s.void(wrong)
	rebuilt := s.beside(newSQLite(t))
	rebuilt.start(options(), on(paid)).reaches(record)

	require.Error(t, s.verify(options()), "these tables have not met the record")
	require.NoError(t, rebuilt.verify(options()))
}

func TestDiscardsAreRecordedInTheLog(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newServedSite(t, newSQLite(t))
	wrong := s.putJSON(paid, `{"amount":-2}`, account)
	s.start(options(), on(paid)).stopsAt(wrong)
	require.Contains(t, s.succeeds(discarding("books", wrong)), "all other views, services and sinks keep it")
	ofAnotherTeam := s.put(refunded, 1, account)
	waiting := s.start(options(), on(paid))
	s.succeeds(s.status().Turns(runbook.DeadLetters, "waits before transaction 1").Command)
	waiting.reaches(ofAnotherTeam).stop()
	require.Contains(t, s.fails(`waltz log void --log "$LOG" --db "$DB" --discards-of books`), fmt.Sprintf("0:%d, which may be another team's", ofAnotherTeam))
	const record = `waltz log void --log "$LOG" --db "$DB" --yes --output json 2>/dev/null --discards-of `
	s.fails(record + "misspelled")

	first := s.succeeds(record + "books")

	var result struct {
		Transactions []struct{ Reason, Data string }
	}
	require.NoError(t, json.Unmarshal([]byte(first), &result))
	require.Equal(t, `[{a mistake {"amount":-2}}]`, fmt.Sprint(result.Transactions))
	require.Equal(t, first, s.succeeds(record+"books"))
	rebuilt := s.beside(newSQLite(t))
	rebuilt.start(options("refunded"), on(paid)).reaches(s.put(paid, 3))
	require.Equal(t, []int{3}, rebuilt.amounts())

	require.Contains(t, s.succeeds(`waltz log read --log "$LOG" --to 0`), `VOID {"amount":-2}`)
	require.Contains(t, s.succeeds(`waltz log read --log "$LOG" --row account:1 --output json`), `"void":true`)
	require.Equal(t, 1, strings.Count(s.succeeds(`waltz log read --log "$LOG" --output jsonl`), `,"void":true}`))
	require.Contains(t, s.fails(voiding(2)+" --yes"), "one of Waltz's own records")
	exported := filepath.Join(t.TempDir(), "log.jsonl")
	s.succeeds(`waltz log export --log "$LOG" ` + exported)
	require.Contains(t, s.fails(`waltz log import --log "$LOG" `+exported), "would count again")
	require.Contains(t, s.fails(voiding(99)+" --yes"), "99")
}

func TestAStartClosesAllVoidLettersBeforeItRetriesOne(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	keyed := handler{sqlite: applier.Keyed(on(paid).sqlite, func(waltz.Record[entry]) []string { return []string{"account"} })}
	o := options()
	o.Policy = applier.PolicyQuarantineKey
	o.BatchTransactionsMax = 1
	dead := s.put(paid, -1)
	held := s.put(paid, 2)
	s.start(o, keyed).reaches(held).stop()
	s.void(dead)
	for range 3 {
		s.put(paid, 3)
	}
	last := s.void(held)

	s.start(o, keyed).reaches(last)

	require.Equal(t, []int{3, 3, 3}, s.amounts())
	require.Equal(t, []string{"0 discarded void", "1 discarded void"}, s.letterCodes())
}

// forgetfulDB loses the first letter of a void transaction, as a failover would right after its commit.
type forgetfulDB struct {
	driver.Database[sqlite.Tx, sqlite.Snapshot]
	lost bool
}

func (db *forgetfulDB) Void(ctx context.Context, r driver.Ref, l driver.Letter, handled bool) (string, error) {
	if !db.lost {
		db.lost = true
		return l.Code, nil
	}
	return db.Database.Void(ctx, r, l, handled)
}

func TestAnAlarmThatAFailoverLosesIsStoredAgain(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	wrong := s.put(paid, 2)
	first := s.start(options(), on(paid)).reaches(wrong)
	first.stop()
	opened, err := s.open(options(), on(paid))
	require.NoError(t, err)
	db := opened.view.(*sqlite.View).Database()
	v, err := applier.Open(t.Context(), applier.FromClient(s.client), &forgetfulDB{Database: db},
		applier.Options{Name: "books"}, on(paid).sqlite)
	require.NoError(t, err)
	defer parallel.Start(t.Context(), func(ctx context.Context) { assert.NoError(t, v.Run(ctx)) })()

	require.NoError(t, v.WaitFor(patient(t), 0, s.void(wrong)))

	require.Equal(t, []string{"0 discarded void_applied"}, s.letterCodes())
}

// ownLog is a program's own log. Its search finds what source has.
type ownLog struct {
	applier.Log
	source applier.Log
}

func (l ownLog) VoidSource() applier.Log { return l.source }

func (s *site) startOn(log applier.Log) *instance {
	var v view
	var err error
	o := applier.Options{Name: "books"}
	if strings.HasPrefix(s.db, "mysql:") {
		v, err = mysql.OpenLog(s.t.Context(), log, s.db, o, on(paid).mysql)
	} else {
		v, err = sqlite.OpenLog(s.t.Context(), log, s.db, o, on(paid).sqlite)
	}
	require.NoError(s.t, err)
	in := (&instance{view: v, t: s.t, output: &output{}}).run()
	s.t.Cleanup(in.stop)
	return in
}

func TestAViewThatHasSkippedATransactionIsBadIfTheLogLosesItsRecord(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newServedSite(t, newSQLite(t))
	skipped := s.put(paid, 2)
	beforeTheLoss := memlog.New("log", 1)
	beforeTheLoss.Append(0, waltz.Transaction{Header: paid.Header, Data: s.fetch(skipped).Data}, void.Transaction(s.fetch(skipped), "paid", "a mistake", ""))
	in := s.startOn(ownLog{applier.FromClient(s.client), beforeTheLoss}).reaches(skipped)
	require.Empty(t, s.amounts())

	s.status().Turns(runbook.DeadLetters, "skipped the transaction 0:0 as void, but has not met that record")
	in.reaches(s.put(paid, 3)).stop()
	s.succeeds(s.status().Turns(runbook.DeadLetters, "has not met that record").Command + " --yes")

	s.start(options(), on(paid)).reaches(s.put(paid, 4))
	s.status().TurnsGreen()
}

func TestAProgramsOwnLogIsNotSearchedButItsViewNoticesTheRecord(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newSite(t, newDatabase(t, "mariadb"))
	wrong := s.put(paid, 2)
	metered := &meteredLog{Log: applier.FromClient(s.client)}
	in := s.startOn(metered).reaches(wrong)

	in.reaches(s.void(wrong))

	require.EqualValues(t, 1, metered.feeds.Load())
	require.Equal(t, []int{1}, column[int](s, `SELECT count(*) FROM waltz_dead_letters WHERE committed_at > '2000-01-01'`), "MySQL refuses a zero time")
	require.Equal(t, []string{"0 discarded void_applied"}, s.letterCodes())
}
