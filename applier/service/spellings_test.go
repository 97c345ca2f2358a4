package service_test

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

type paid struct {
	Account string
	Amount  int
}

// purse is a service whose accounts must not go below zero. Its table has no unique key, so only decisions keep order.
type purse struct {
	*ownDB
	accounts *service.Entity[string, int]
	table    string
	key      func(paid) string
}

func newPurse(t *testing.T, server, column, where string) *purse {
	o := newOwnDB(t, server)
	return &purse{
		o, o.entityOf("account", `SELECT COALESCE(SUM(p.amount), 0) FROM payments p WHERE `+cmp.Or(where, "account = $1")),
		`CREATE TABLE payments (account ` + column + `, amount INTEGER NOT NULL)`, func(p paid) string { return p.Account },
	}
}

func (p *purse) event() service.Event {
	return service.On("paid", func(ctx context.Context, tx service.Tx, v paid) error {
		return tx.Exec(ctx, p.sql(`INSERT INTO payments VALUES ($1, $2)`), v.Account, v.Amount)
	}, service.Changes(p.accounts, p.key))
}

func (p *purse) open(log *waltztest.Log) *service.Service {
	return p.start(p.options(log, p.table), p.event())
}

// decide returns the final answer to a payment. Like any caller, it sends the payment again while the
// service says that nothing was done, as after a read or a dry run that was too slow.
func (p *purse) decide(s *service.Service, v paid, allowed func(balance int) bool) service.Code {
	decision := func(d *service.Decision) error {
		balance, err := p.accounts.Read(d, p.key(v))
		if err == nil && !allowed(balance) {
			return service.Decline(errors.New("no"))
		}
		return cmp.Or(err, d.Put(v))
	}

	for sent := 1; ; sent++ {
		_, err := s.Decide(p.t.Context(), "", decision)
		code := s.CodeOf(err)
		if code == service.CodeInternal {
			p.t.Errorf("%+v: %v", v, err)
		}
		if code != service.CodeUnavailable || sent == sendsMax {
			return code
		}
		p.t.Logf("%+v is sent again: %v", v, err)
	}
}

// sendsMax ends a test whose service stays unavailable.
const sendsMax = 20

func (p *purse) pay(s *service.Service, account string, amount int) service.Code {
	return p.decide(s, paid{account, amount}, func(balance int) bool { return balance+amount >= 0 })
}

const someUUID = "aaaaaaaa-0000-4000-8000-00000000000b"

func oddKeys() []string {
	all := []string{
		"a1", "A1", "a1 ", "A1  ", " a1", "á1", "ß", "ss", "s", "😀", "😎", "Łódź", "lodz", "", " ", "x'y", `x\`, "a\x00", "?", "$1",
		"7", "007", "7.0", "+7", " 7", "7e0", "7.4", "7x", "0", "-0", "3000000000", "b" + strings.Repeat(" ", 39), "b" + strings.Repeat(" ", 45), strings.Repeat("c", 41),
		someUUID, strings.ToUpper(someUUID), strings.ReplaceAll(someUUID, "-", ""), "{" + someUUID + "}", strings.Repeat("F", 32),
	}
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// All keys race to open their account, at two instances. The database says which of them are one.
func TestOneSpellingDecides(t *testing.T) {
	exact := "utf8mb4_nopad_bin"
	if dbtest.IsMySQL() {
		exact = "utf8mb4_0900_bin"
	}
	for n, c := range []struct {
		server, column, where, before string
		exact, rare                   bool
	}{
		{server: "sqlite", column: "TEXT", exact: true},
		{server: "sqlite", column: "TEXT COLLATE NOCASE"},
		{server: "sqlite", column: "TEXT COLLATE RTRIM", rare: true},
		{server: "sqlite", column: "INTEGER"},
		{server: "sqlite", column: "VARCHAR(40)", where: "p.account = $1 COLLATE NOCASE", rare: true},
		{server: "postgresql", column: "VARCHAR(40)", exact: true},
		{server: "postgresql", column: "UUID", where: "$1::uuid = p.account"},
		{server: "postgresql", column: "CHAR(40)", rare: true},
		{server: "postgresql", column: "INTEGER", rare: true},
		{server: "postgresql", column: "CITEXT", before: "CREATE EXTENSION citext", rare: true},
		{server: "postgresql", column: "TEXT COLLATE folding", before: "CREATE COLLATION folding (provider = icu, locale = 'und-u-ks-level1', deterministic = false)", rare: true},
		{server: "postgresql", column: "TEXT", where: "lower(account) = lower($1)"},
		{server: "mariadb", column: "VARCHAR(40) COLLATE " + exact, exact: true},
		{server: "mariadb", column: "VARCHAR(40) COLLATE utf8mb4_general_ci"},
		{server: "mariadb", column: "VARCHAR(40) COLLATE utf8mb4_bin", where: "`account` IN ($1)"},
		{server: "mariadb", column: "CHAR(40) CHARACTER SET latin1", rare: true},
		{server: "mariadb", column: "TEXT COLLATE utf8mb4_unicode_ci", rare: true},
		{server: "mariadb", column: "INTEGER", rare: true},
	} {
		if c.rare && testrun.Short() {
			continue
		}
		t.Run(c.server+"/"+c.column, func(t *testing.T) {
			t.Parallel()
			p, log := newPurse(t, c.server, c.column, c.where), waltztest.New(t, 1+n%2*15)
			if c.before != "" {
				p.exec(c.before)
			}
			o := p.options(log, p.table)
			instances := []*service.Service{p.start(o, p.event()), p.start(o, p.event())}
			keys := oddKeys()
			require.Equal(t, !c.exact, strings.Contains(p.warnings.String(), "the first spelling wins"), p.warnings)
			codes := make([]service.Code, len(keys))
			var callers sync.WaitGroup
			for i, key := range keys {
				callers.Go(func() { codes[i] = p.decide(instances[i%2], paid{key, 1}, func(n int) bool { return n == 0 }) })
			}
			callers.Wait()
			require.NoError(t, instances[0].CatchUp(t.Context()))
			for i, key := range keys {
				balance, err := p.accounts.Get(t.Context(), instances[0], key)
				switch {
				case codes[i] == service.CodeOK:
					require.NoError(t, err)
					require.Equal(t, 1, balance, "%q", key)
					require.Equal(t, service.CodeOK, p.pay(instances[1-i%2], key, 0), "%q at the other instance", key)
				case err != nil:
					require.Equal(t, service.CodeInvalid, instances[0].CodeOf(err), "%q: %v", key, err)
					fallthrough
				default:
					require.Equal(t, service.CodeInvalid, codes[i], "%q", key)
				}
				if codes[i] != service.CodeOK && err == nil && (balance == 0 || c.exact) { // then its column can't hold it
					_, err := p.db.ExecContext(t.Context(), p.sql(`INSERT INTO payments VALUES ($1, 1000)`), key)
					require.True(t, err != nil || len(key) > 40 || key == "7.4", "%q was refused without a reason", key)
					p.exec(`DELETE FROM payments WHERE amount = 1000`)
				}
			}
		})
	}
}

// looseColumns take the two spellings for one.
var looseColumns = map[string]struct{ column, one, other string }{
	"sqlite":     {"TEXT COLLATE NOCASE", "Ada", "ada"},
	"postgresql": {"UUID", strings.ToUpper(someUUID), someUUID},
	"mariadb":    {"VARCHAR(40) COLLATE utf8mb4_bin", "a1", "a1 "},
}

// A request that is declined claims nothing, and the value that it leaves in memory decides nothing. The owner
// stays the same in a rebuild.
func TestLosingSpelling(t *testing.T) {
	for server, c := range looseColumns {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			p, log := newPurse(t, server, c.column, ""), waltztest.New(t, 16)
			s := p.open(log)
			require.Equal(t, service.CodeDeclined, p.pay(s, c.other, -100))
			require.Equal(t, service.CodeOK, p.pay(s, c.one, 100))
			require.Equal(t, service.CodeInvalid, p.pay(s, c.other, -100), "and not declined on the old balance")
			require.Equal(t, service.CodeInvalid, codeOfPut(t, s, paid{c.other, 5}))

			p = newPurse(t, server, c.column, "")
			s = p.open(log)
			require.Equal(t, service.CodeInvalid, p.pay(s, c.other, -100))
			require.Equal(t, service.CodeOK, p.pay(s, c.one, -100))
		})
	}
}

// The tables have rows from before the first claim.
func TestSpellingOfOldRows(t *testing.T) {
	for _, server := range []string{"sqlite", "mariadb"} {
		column := map[string]string{"sqlite": "TEXT COLLATE NOCASE", "mariadb": "VARCHAR(40)"}[server]
		for name, c := range map[string]struct {
			fold func(p *purse)
			want [2]service.Code
		}{
			"as it is":   {func(*purse) {}, [2]service.Code{service.CodeInvalid, service.CodeOK}},
			"normalized": {func(p *purse) { p.accounts.Normalize(strings.ToLower) }, [2]service.Code{service.CodeOK, service.CodeDeclined}},
			"by hand":    {func(p *purse) { p.key = func(v paid) string { return strings.ToLower(v.Account) } }, [2]service.Code{service.CodeOK, service.CodeDeclined}},
		} {
			t.Run(server+"/"+name, func(t *testing.T) {
				t.Parallel()
				p := newPurse(t, server, column, "")
				c.fold(p)
				s := p.start(p.options(waltztest.New(t, 16), p.table, `INSERT INTO payments VALUES ('Ada', 100)`), p.event())
				require.Equal(t, c.want, [2]service.Code{p.pay(s, "ADA", -100), p.pay(s, "Ada", -100)})
			})
		}
	}
}

func TestUnknownKeyColumnIsReported(t *testing.T) {
	p := newPurse(t, "mariadb", "VARCHAR(40) CHARACTER SET latin1", "SOUNDEX(account) = SOUNDEX($1)")
	require.Equal(t, service.CodeOK, p.pay(p.open(waltztest.New(t, 1)), "ada", 1))
	require.Contains(t, p.warnings.String(), "can't tell how the database compares the keys")
	require.Contains(t, p.warnings.String(), "payments.account (latin1)")
}
