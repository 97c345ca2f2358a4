package guards

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

func unguarded(e execute) execute {
	return func(ctx context.Context, q query, b *txcontext.Builder) error {
		return e(txcontext.Unguarded(ctx), q, b)
	}
}

func TestAQueryNeedsALock(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		in := s.start(applier.Options{})

		err := in.try(charging(seven))

		require.ErrorIs(t, err, txcontext.ErrNoLock)
		require.Regexp(t, `"charged" has read "SELECT coalesce.*Unguarded`, err)
		require.Equal(t, waltz.None, s.end())
		in.commit(unguarded(charging(seven)))
		in.commit(unguarded(charging(seven)))
	})
}

func TestAWrongLockFailsATest(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		in := s.start(applier.Options{})
		in.commit(charging(seven, card.ID(100)))
		require.Empty(t, s.failures.take())

		in.commit(charging(seven, card.ID(101)))

		require.Regexp(t, `lock is missing.*"charged".*SELECT coalesce.*transaction 0:1 of the kind "charged"`, s.failures.take())
	})
}

func TestAKindThatLacksTheReadersLockFailsATest(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		in := s.start(applier.Options{})
		in.commit(charging(seven, card.ID(7)))
		in.commit(putting(fined, seven, card.ID(7)))
		in.commit(putting(fined, charge{Card: 8, Dollars: 1}))
		require.Empty(t, s.failures.take())

		in.commit(putting(fined, seven))

		require.Regexp(t, `decision for the kind "charged".*transaction 0:3 of the kind "fined"`, s.failures.take())
	})
}

func TestRightLocksRaiseNoAlarm(t *testing.T) {
	nextCard := func(ctx context.Context, q query, b *txcontext.Builder) error {
		last, err := q(ctx, `SELECT coalesce(max(card), 0) + 1 FROM charges`)
		if err != nil {
			return err
		}
		b.Write(card.Int(last))
		return charged.Put(b, charge{Card: last})
	}
	openIfAbsent := func(ctx context.Context, q query, b *txcontext.Builder) error {
		if _, err := q(ctx, `SELECT sum(dollars) FROM charges WHERE card = 7 GROUP BY card`); err != nil {
			return err
		}
		b.Write(waltz.LockName("opening").ID(7))
		return charged.Put(b, seven)
	}
	reading := func(text string) execute {
		return func(ctx context.Context, q query, b *txcontext.Builder) error {
			if _, err := q(ctx, text); err != nil {
				return err
			}
			b.Write(card.ID(7))
			return charged.Put(b, seven)
		}
	}

	for name, play := range map[string]func(*site, *instance){
		"the lock follows from the result": func(_ *site, in *instance) {
			for range 3 {
				in.commit(nextCard)
			}
		},
		"the lock guards only the absence of a row": func(_ *site, in *instance) {
			in.commit(openIfAbsent)
			in.commit(putting(fined, seven, card.ID(7)))
		},
		"a migration changes the rows": func(s *site, in *instance) {
			in.commit(charging(seven, card.ID(7)))
			s.exec(`UPDATE charges SET dollars = 100 * dollars`)
			in.commit(putting(fined, charge{Card: 8}, card.ID(8)))
		},
		"others write the table": func(s *site, in *instance) {
			in.commit(reading(`SELECT count(*) FROM prices, charges`))
			s.exec(`INSERT INTO prices VALUES (1)`)
			in.reaches(s.append(fined, "", charge{Card: 8}))
			in.commit(putting(fined, charge{Card: 8}))
		},
		"the query reads the clock": func(_ *site, in *instance) {
			in.commit(reading(`SELECT unixepoch('subsec') * 0 + count(*) FROM charges`))
			in.commit(putting(fined, charge{Card: 8}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, "sqlite", 1)
			s.exec(`CREATE TABLE prices (dollars BIGINT)`)

			play(s, s.start(applier.Options{}))

			require.Empty(t, s.failures.take())
		})
	}
}

func TestALockInTwoPartitionsFailsATest(t *testing.T) {
	t.Parallel()
	s := newSite(t, "sqlite", 2)
	in := s.start(applier.Options{})
	in.commit(charging(seven, card.ID(7)))

	_, err := in.run(work{partition: 1, execute: charging(seven, card.ID(7))})

	require.NoError(t, err)
	require.Contains(t, s.failures.take(), `The lock "card" guards nothing, because decisions in the partitions 0 and 1`)
}

func TestAWrongLockMakesTheStatusBadInProduction(t *testing.T) {
	onSystems(t, dbtest.AnySystem(t), func(t *testing.T, s *site) {
		in := s.inProduction().start(applier.Options{})

		sale := int64(100)
		poll.Eventually(t, func() bool {
			sale++
			in.commit(charging(seven, card.Int(sale)))
			return strings.Contains(statustest.Inspect(t, s.db), "bad: A lock is missing")
		}, patience, 300*time.Millisecond)
	})
}
