package guards

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

func puttingAs[T any](value T) execute {
	return func(_ context.Context, _ query, b *txcontext.Builder) error {
		return waltz.NewKind[T]("charged").Put(b, value)
	}
}

func TestAnEventThatWouldLoseDataIsNotCommitted(t *testing.T) {
	t.Parallel()
	type money struct{ cents int64 }
	type lowerCase struct{ Card, dollars int64 }
	type stamped struct {
		time.Time
		Card int64
	}
	type later struct{ Card, Fee int64 }
	twice := func(_ context.Context, _ query, b *txcontext.Builder) error {
		_ = charged.Put(b, seven) // the second call has the same result
		return fined.Put(b, seven)
	}
	s := newSite(t, "sqlite", 1)
	in := s.start(applier.Options{})

	for want, e := range map[string]execute{
		"the field dollars":           puttingAs(lowerCase{7, 10}),
		"the field cents":             puttingAs(struct{ Dollars money }{money{10}}),
		"only the embedded time.Time": puttingAs(stamped{time.Now(), 7}),
		`within "/Note"`:              puttingAs(charge{Note: "M\xfcller"}),
		"Put twice":                   twice,
		"could not read":              puttingAs(later{7, 1}),
	} {
		require.ErrorContains(t, in.try(e), want)
	}

	require.Equal(t, http.StatusBadRequest, statusOf(in.try(puttingAs(charge{Note: "\xff"}))))
	require.Equal(t, waltz.None, s.end())
	in.commit(puttingAs(charge{Note: "\ufffd <b>"}))
}

func TestAKindAtWhichTheViewWouldWaitIsNotCommitted(t *testing.T) {
	t.Parallel()
	s := newSite(t, "sqlite", 1)
	freeze := func(_ context.Context, _ query, b *txcontext.Builder) error {
		b.Write(card.ID(7))
		return waltz.NewKind[charge]("card.frozen").Put(b, seven)
	}
	in := s.start(applier.Options{})

	require.ErrorContains(t, in.try(freeze), "has no handler for the kind")

	require.Equal(t, waltz.None, s.end())
	in.stop()
	s.start(applier.Options{Ignore: []string{"card.frozen"}}).commit(freeze)
}

func TestAValueThatAColumnRefusesIsNotCommitted(t *testing.T) {
	onSystems(t, []string{"postgresql", "mariadb"}, func(t *testing.T, s *site) {
		in := s.start(applier.Options{})
		in.commit(putting(charged, charge{Note: strings.Repeat("é", 10)}))

		err := in.try(putting(charged, charge{Note: strings.Repeat("é", 11)}))

		require.ErrorIs(t, err, txcontext.ErrUnfit)
		require.ErrorContains(t, err, "a text is too long")
		require.Equal(t, http.StatusBadRequest, statusOf(err))
		require.EqualValues(t, 0, s.end())
		in.commit(func(ctx context.Context, q query, b *txcontext.Builder) error {
			rows, err := q(txcontext.Unguarded(ctx), `SELECT count(*) FROM charges`)
			require.EqualValues(t, 1, rows, "the dry runs were rolled back")
			return errors.Join(err, charged.Put(b, seven))
		})
	})
}

func TestAConstraintOnTablesThatAreBehindHidesNoUnfitValue(t *testing.T) {
	onSystems(t, []string{"postgresql", "mariadb"}, func(t *testing.T, s *site) {
		s.exec(`CREATE TABLE cards (card BIGINT PRIMARY KEY)`, `CREATE TABLE uses (card BIGINT, FOREIGN KEY (card) REFERENCES cards (card))`)
		issued, used := waltz.NewKind[charge]("issued"), waltz.NewKind[charge]("used")
		s.handlers = []applier.Handler[any]{
			s.on(issued, `INSERT INTO cards VALUES (?)`),
			applier.On(used, func(ctx context.Context, tx any, r waltz.Record[charge]) error {
				defer s.log.ResumeFeed() // so the tables are behind in the first dry run
				if _, err := s.execIn(ctx, tx, `INSERT INTO uses VALUES (?)`, r.Value.Card); err != nil {
					return err
				}
				_, err := s.execIn(ctx, tx, `INSERT INTO charges VALUES (0, 0, ?)`, r.Value.Note)
				return err
			}),
		}
		in := s.start(applier.Options{}).reaches(s.append(charged, "", seven))
		s.log.SuspendFeed()
		last := s.append(issued, "", seven)

		_, err := in.run(work{execute: putting(used, charge{Card: 7, Note: "more than ten letters"}), hasty: true})

		require.ErrorIs(t, err, txcontext.ErrUnfit)
		require.Equal(t, last, s.end())
	})
}

// The databases cut such a text without an error, so that it would meet a row whose lock it lacks.
func TestATextThatIsTooLongByItsTrailingWhitespaceIsNotCommitted(t *testing.T) {
	onSystems(t, []string{"postgresql", "mariadb"}, func(t *testing.T, s *site) {
		in := s.start(applier.Options{})
		in.commit(putting(charged, charge{Note: "012345678 "}))

		for _, excess := range []string{" ", "   ", "\n", "\r\n", "\t", "\v", "\f"} {
			require.ErrorIs(t, in.try(putting(charged, charge{Note: "0123456789" + excess})), txcontext.ErrUnfit, "%q", excess)
		}
		require.EqualValues(t, 0, s.end())
	})
}

// MySQL's catalog is slow, and an instance that joins a busy service gets many requests at once.
func TestTheFirstDecisionsShareOneReadOfTheCatalog(t *testing.T) {
	onSystems(t, []string{"mariadb"}, func(t *testing.T, s *site) {
		const callers = 8
		var deciding, calls sync.WaitGroup
		var reads atomic.Int64
		deciding.Add(callers)
		proxy, stop := dbtest.Intercept(t, s.db, func(piece []byte) bool {
			if bytes.Contains(piece, []byte("LEFT(c.table_name, 6) <> 'waltz_'")) {
				reads.Add(1)
				deciding.Wait()
			}
			return true
		})
		t.Cleanup(stop)
		s.db = proxy
		in := s.start(applier.Options{})

		for range callers {
			arrive := sync.OnceFunc(deciding.Done)
			calls.Go(func() {
				assert.NoError(t, in.try(func(_ context.Context, _ query, b *txcontext.Builder) error {
					arrive()
					return charged.Put(b, seven)
				}))
			})
		}
		calls.Wait()

		require.EqualValues(t, 1, reads.Load())
	})
}
