package guards

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz"
)

// step has a trick, which chooses its handler's statement.
type step struct {
	Trick  string
	Key, N int64
}

var stepped = waltz.NewKind[step]("stepped")

// mix does not commute, so the order of the steps matters.
func mix(old, n int64) int64 { return (old*31 + n) % 1_000_003 }

func (s *site) applyStep(ctx context.Context, tx any, r waltz.Record[step]) error {
	id, st := int64(r.ID), r.Value
	exec := func(text string, args ...any) error {
		_, err := s.execIn(ctx, tx, text, args...)
		return err
	}

	switch st.Trick {
	case "sum": // a run has the same row twice
		if s.system == "mariadb" {
			return exec(`INSERT INTO sums (id, n) VALUES (?, ?) ON DUPLICATE KEY UPDATE n = n + VALUES(n)`, st.Key, st.N)
		}
		return exec(`INSERT INTO sums (id, n) VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET n = sums.n + excluded.n`, st.Key, st.N)
	case "plain": // it has a NULL, and a row that is refused
		var text *string
		if st.N%3 != 0 {
			text = new(fmt.Sprint("it's; ", id))
		}
		return exec("-- a comment\nINSERT INTO plain (id, n, text) VALUES (?, ?, ?); ", id, st.N, text)
	case "count": // its trigger counts the rows of its table
		return exec(`INSERT INTO counted (id) VALUES (?)`, id)
	case "affected":
		result, err := s.execIn(ctx, tx, `INSERT INTO once (id) VALUES (?)`, id)
		if err != nil || st.N%7 != 0 {
			return err
		}
		if n, err := result.RowsAffected(); n != 1 {
			return fmt.Errorf("%d rows: %w", n, err)
		}
		return nil
	case "table":
		return exec(`INSERT INTO copies (n) SELECT dollars FROM debts WHERE card = ?`, st.Key)
	case "view":
		return exec(`INSERT INTO copies (n) SELECT n FROM shown WHERE id = ?`, st.Key)
	case "trigger": // it copies the value
		return exec(`INSERT INTO asked (id) VALUES (?)`, st.Key)
	case "get":
		n, err := debts.Get(ctx, st.Key)
		if err != nil {
			return err
		}
		return exec(`INSERT INTO copies (n) VALUES (?)`, n)
	}
	return exec(`UPDATE debts SET note = 'seen' WHERE card = ?`, st.Key)
}

func TestABatchGivesWhatOneTransactionAfterTheOtherGives(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		s.exec(createDebts, `CREATE VIEW shown AS SELECT card AS id, dollars AS n FROM debts`,
			`CREATE TABLE sums (id BIGINT PRIMARY KEY, n BIGINT)`, `CREATE TABLE plain (id BIGINT, n BIGINT CHECK (n >= 0), text VARCHAR(50))`,
			`CREATE TABLE counted (id BIGINT)`, `CREATE TABLE counts (n BIGINT)`, `CREATE TABLE once (id BIGINT)`,
			`CREATE TABLE asked (id BIGINT)`, `CREATE TABLE copies (n BIGINT)`)
		s.trigger("counted", `INSERT INTO counts SELECT count(*) FROM counted`)
		s.trigger("asked", `INSERT INTO copies SELECT dollars FROM debts WHERE card = NEW.id`)
		s.handlers = []applier.Handler[any]{
			debts.On(stepped, func(c *applier.Changes[int64, int64], st step) {
				c.Update(st.Key, func(old int64) int64 { return mix(old, st.N) })
			}),
			applier.On(stepped, s.applyStep),
		}

		const run, refused = 40, 420
		tricks := []string{"sum", "plain", "count", "affected", "table", "view", "trigger", "get", "other column"}
		random := rand.New(rand.NewPCG(1, 2))
		values, counts, sums, copied := map[int64]int64{}, map[string]int64{}, map[string]int64{}, int64(0)
		txs := make([]waltz.Transaction, 2*run*len(tricks))
		for i := range txs {
			st := step{Trick: tricks[i/run%len(tricks)], Key: random.Int64N(int64(5 + i/50)), N: 1 + random.Int64N(99)}
			if i == refused {
				st.N = -1
			} else {
				values[st.Key] = mix(values[st.Key], st.N)
				counts[st.Trick]++
				sums[st.Trick] += st.N
				if kind := i / run % len(tricks); kind >= 4 && kind <= 7 {
					copied += values[st.Key]
				}
				if st.Trick == "plain" && st.N%3 == 0 {
					counts["null"]++
				}
			}
			require.NoError(t, stepped.Put(&txs[i], st))
		}
		_, err := s.client.AppendBatch(t.Context(), 0, txs)
		require.NoError(t, err)

		s.start(applier.Options{Policy: applier.PolicyDeadLetter}).reaches(waltz.ID(len(txs) - 1))

		for key, want := range values {
			require.Equal(t, want, s.number(fmt.Sprint(`SELECT dollars FROM debts WHERE card = `, key)))
		}
		for query, want := range map[string]int64{
			`SELECT sum(n) FROM sums`:                            sums["sum"],
			`SELECT sum(n) FROM plain`:                           sums["plain"],
			`SELECT count(*) FROM plain WHERE text IS NULL`:      counts["null"],
			`SELECT sum(n) FROM counts`:                          counts["count"] * (counts["count"] + 1) / 2,
			`SELECT count(*) FROM once`:                          counts["affected"],
			`SELECT sum(n) FROM copies`:                          copied,
			`SELECT sum(transaction_id) FROM waltz_dead_letters`: refused,
		} {
			require.Equal(t, want, s.number(query), query)
		}
	})
}

func TestAFunctionInADefaultSeesEachEarlierRow(t *testing.T) {
	onSystems(t, []string{"postgresql"}, func(t *testing.T, s *site) {
		s.exec(`CREATE TABLE visits (card BIGINT, n BIGINT)`,
			`CREATE FUNCTION next_visit() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM visits'`,
			`ALTER TABLE visits ALTER n SET DEFAULT next_visit()`)
		visited := waltz.NewKind[charge]("visited")
		s.handlers = []applier.Handler[any]{applier.On(visited, func(ctx context.Context, tx any, r waltz.Record[charge]) error {
			return tx.(*postgres.Tx).Queue(ctx, `INSERT INTO visits (card) VALUES ($1)`, r.Value.Card)
		})}
		for range 20 {
			s.append(visited, "", seven)
		}

		s.start(applier.Options{}).reaches(s.end())

		require.EqualValues(t, 20, s.number(`SELECT count(DISTINCT n) FROM visits`))
	})
}

func TestAForeignKeyFindsANewValuesRow(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		s.withDebts().exec(`CREATE TABLE visits (card BIGINT, FOREIGN KEY (card) REFERENCES debts (card))`)
		s.handlers = append(s.handlers, s.on(charged, `INSERT INTO visits VALUES (?)`))
		for n := range int64(20) {
			s.append(charged, "", charge{Card: n / 2, Dollars: 1})
		}

		s.start(applier.Options{}).reaches(s.end())

		require.EqualValues(t, 20, s.number(`SELECT count(*) FROM visits`))
	})
}
