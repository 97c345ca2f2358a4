package transferbench

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"maps"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	mysqldriver "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// benchSession has a delay of 1 ms. WALTZ_BENCH_DB is the address of the database; by default,
// it starts PostgreSQL. The log is in PostgreSQL, with listen=auto, or else it is one node.
// WALTZ_BENCH_DURATION is the time of one run; default 2s. WALTZ_BENCH_ROUNDS is the number of rounds; default 3.
func benchSession(b *testing.B) *session {
	o := Options{Database: os.Getenv("WALTZ_BENCH_DB"), Dir: b.TempDir(), Delay: time.Millisecond, Progress: func(string) {}}
	if o.Database == "" {
		o.Database = servers.PostgreSQL(b).NewDatabase(b)
	}
	var err error
	o.Duration, err = time.ParseDuration(cmp.Or(os.Getenv("WALTZ_BENCH_DURATION"), "2s"))
	require.NoError(b, err)
	o.Rounds, err = strconv.Atoi(cmp.Or(os.Getenv("WALTZ_BENCH_ROUNDS"), "3"))
	require.NoError(b, err)

	if postgres.IsURL(o.Database) {
		o.LogInDB = []Link{Auto}
	} else {
		var built testrun.Programs
		b.Cleanup(built.Remove)
		o.Waltz, err = built.Path("./cmd/waltz")
		require.NoError(b, err)
	}

	d, err := dialectOf(o.Database)
	require.NoError(b, err)
	return &session{Options: o, dialect: d}
}

func reportRates(b *testing.B, perSec, sqlPerSec float64) {
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(perSec, "tx/s")
	b.ReportMetric(sqlPerSec, "sql-tx/s")
	b.ReportMetric(perSec/sqlPerSec, "ratio")
}

// BenchmarkBacklog compares handlers that apply a log that is already written with multi-row SQL that
// writes as many rows from memory. The backlog has 30,000 transfers for each second of a run's
// duration. See benchSession for the settings.
//
//	go test ./internal/lab/bench/transferbench -run '^$' -bench Backlog -benchtime 1x
func BenchmarkBacklog(b *testing.B) {
	s := benchSession(b)
	ways := []Way{Values, Contexts}
	if postgres.IsURL(s.Database) {
		ways = append(ways, Exec)
	}

	rates, err := s.compareBacklogs(b.Context(), int(30_000*s.Duration.Seconds()), ways...)
	require.NoError(b, err)

	for _, way := range ways {
		b.Run("way="+string(way), func(b *testing.B) {
			reportRates(b, bench.Quantile(rates[way], 50), bench.Quantile(rates[SQL], 50))
		})
	}
}

func TestBacklogsAreExact(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, s *session) {
		rates, err := s.compareBacklogs(t.Context(), 300, Exec)

		require.NoError(t, err)
		require.Len(t, rates[SQL], 1)
		require.Len(t, rates[Exec], 1)
	})
}

// compareBacklogs returns the rates of each round, for the ways and for SQL.
func (s *session) compareBacklogs(ctx context.Context, transfers int, ways ...Way) (map[Way][]float64, error) {
	rates := map[Way][]float64{}
	var turns []func() error
	for _, way := range append([]Way{SQL}, ways...) {
		turns = append(turns, func() error {
			took, err := s.runBacklog(ctx, way, transfers)
			rates[way] = append(rates[way], float64(transfers)/took.Seconds())
			return err
		})
	}
	err := s.withNetwork(ctx, func() error { return bench.Turns(s.Rounds, s.Progress, turns...) })
	return rates, err
}

type request struct {
	key string
	transfer
}

// runBacklog returns the time in which new tables get some transfers, and checks the tables.
func (s *session) runBacklog(ctx context.Context, way Way, transfers int) (took time.Duration, err error) {
	write := (*site).applyBacklog
	if way == SQL {
		way = Contexts // for its tables
		write = (*site).writeRows
	}

	c := Cases["spread"]
	err = s.withSite(ctx, way, c.Accounts, func(t *site) error {
		if err := t.fillAccounts(ctx); err != nil {
			return err
		}
		if err := sqldb.Exec(ctx, t.address, t.dialect.analyze+"accounts"); err != nil {
			return err
		}

		var backlog []request
		collect := sqlBank(func(_ context.Context, key string, x transfer) error {
			backlog = append(backlog, request{key, x})
			return nil
		})
		for range transfers {
			if err := t.transfer(ctx, collect, c); err != nil {
				return err
			}
		}

		if took, err = write(t, ctx, backlog); err != nil {
			return err
		}
		return t.check(ctx)
	})
	return took, err
}

// applyBacklog appends the requests while no instance runs, and then measures one instance.
func (t *site) applyBacklog(ctx context.Context, backlog []request) (took time.Duration, err error) {
	if err := t.appendAll(ctx, backlog); err != nil {
		return 0, err
	}
	err = t.withFleet(ctx, 1, Relay, Case{}, func(ctx context.Context, b *fleet) error {
		began := time.Now()
		err := b.CatchUp(ctx)
		took = time.Since(began)
		return err
	})
	return took, err
}

func (t *site) appendAll(ctx context.Context, backlog []request) error {
	b := newContextBank(t.dialect, t.name)
	txs := make([]waltz.Transaction, len(backlog))
	for i, r := range backlog {
		// The payer has an append lock, too, because these transactions have seen no earlier ones.
		txs[i].Key = r.key
		txs[i].Locks = []waltz.Lock{b.accounts.ID(uint64(r.Payer)).Append(), b.accounts.ID(uint64(r.Payee)).Append()}
		if err := b.paid.Put(&txs[i], r.transfer); err != nil {
			return err
		}
	}

	log := fleet{}
	log.options.Log = t.log
	log.options.Schemes = t.schemes
	if len(t.LogInDB) > 0 {
		t.link(&log, Relay)
	}
	client, err := waltz.Dial(ctx, log.options.Log, waltz.Options{Schemes: log.options.Schemes})
	if err != nil {
		return err
	}
	defer client.Close()

	for some := range slices.Chunk(txs, 500) {
		mark, err := client.HighWaterMark(ctx, 0)
		if err != nil {
			return err
		}
		for i := range some {
			some[i].Unseen = mark + 1
		}
		for len(some) > 0 {
			ids, err := client.AppendBatch(ctx, 0, some)
			if err != nil {
				return err
			}
			some = some[len(ids):]
		}
	}
	return nil
}

// writtenAtOnce is the number of transfers in one transaction of multi-row SQL.
const writtenAtOnce = 5000

// writeRows measures multi-row SQL. Each transaction takes one round trip, and has three statements: for the
// transfers, their keys, and the sums for each account. They are built before the clock starts.
func (t *site) writeRows(ctx context.Context, backlog []request) (time.Duration, error) {
	if postgres.IsURL(t.address) {
		return t.writeArrays(ctx, backlog)
	}
	return t.writeTexts(ctx, backlog)
}

func (t *site) writeArrays(ctx context.Context, backlog []request) (time.Duration, error) {
	conn, err := pgx.Connect(ctx, t.delayed(t.address))
	if err != nil {
		return 0, err
	}
	defer conn.Close(ctx)
	if _, err := conn.Exec(ctx, `CREATE TABLE requests (number bigint, request bytea, id bigint NOT NULL, PRIMARY KEY (number, request))`); err != nil {
		return 0, err
	}

	var batches []*pgx.Batch
	for some := range slices.Chunk(backlog, writtenAtOnce) {
		var keys [][]byte
		var ids, payers, payees, amounts []int64
		for i, r := range some {
			keys = append(keys, []byte(r.key))
			ids = append(ids, int64(len(batches)*writtenAtOnce+i))
			payers = append(payers, r.Payer)
			payees = append(payees, r.Payee)
			amounts = append(amounts, r.Amount)
		}
		accounts, sums := sumByAccount(some)

		b := new(pgx.Batch)
		b.Queue(`INSERT INTO transfers SELECT * FROM unnest($1::bigint[], $2::bigint[], $3::bigint[], $4::bigint[])`, ids, payers, payees, amounts)
		b.Queue(`INSERT INTO requests SELECT 1, * FROM unnest($1::bytea[], $2::bigint[])`, keys, ids)
		b.Queue(`UPDATE accounts a SET balance = balance + s.sum FROM unnest($1::bigint[], $2::bigint[]) s (id, sum) WHERE a.id = s.id`, accounts, sums)
		batches = append(batches, b)
	}

	began := time.Now()
	for _, b := range batches {
		if err := conn.SendBatch(ctx, b).Close(); err != nil {
			return 0, err
		}
	}
	return time.Since(began), nil
}

func (t *site) writeTexts(ctx context.Context, backlog []request) (time.Duration, error) {
	db, err := openMultiStatement(t.delayed(t.address))
	if err != nil {
		return 0, err
	}
	defer db.Close()
	if _, err := db.ExecContext(ctx, `CREATE TABLE requests (number bigint, request varbinary(255), id bigint NOT NULL, PRIMARY KEY (number, request))`); err != nil {
		return 0, err
	}

	// MySQL and MariaDB write a list of rows differently, but both have JSON_TABLE.
	const transaction = `START TRANSACTION; INSERT INTO transfers VALUES %s; INSERT INTO requests VALUES %s;
		UPDATE JSON_TABLE('[%s]', '$[*]' COLUMNS (id bigint PATH '$[0]', amount bigint PATH '$[1]')) s
		STRAIGHT_JOIN accounts a ON a.id = s.id SET balance = balance + s.amount; COMMIT`
	var texts []string
	for some := range slices.Chunk(backlog, writtenAtOnce) {
		var transfers, keys, changes []string
		for i, r := range some {
			id := len(texts)*writtenAtOnce + i
			transfers = append(transfers, fmt.Sprintf("(%d,%d,%d,%d)", id, r.Payer, r.Payee, r.Amount))
			keys = append(keys, fmt.Sprintf("(1,'%s',%d)", r.key, id))
		}
		slices.Sort(keys)
		accounts, sums := sumByAccount(some)
		for i, account := range accounts {
			changes = append(changes, fmt.Sprintf("[%d,%d]", account, sums[i]))
		}
		texts = append(texts, fmt.Sprintf(transaction, strings.Join(transfers, ","), strings.Join(keys, ","), strings.Join(changes, ",")))
	}

	began := time.Now()
	for _, text := range texts {
		if _, err := db.ExecContext(ctx, text); err != nil {
			return 0, err
		}
	}
	return time.Since(began), nil
}

func openMultiStatement(address string) (*sql.DB, error) {
	u, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	config := mysqldriver.NewConfig()
	config.Net = "tcp"
	config.Addr = u.Host
	config.User = u.User.Username()
	config.Passwd, _ = u.User.Password()
	config.DBName = strings.TrimPrefix(u.Path, "/")
	config.MultiStatements = true
	return sql.Open("mysql", config.FormatDSN())
}

// sumByAccount returns the accounts of some requests in ascending order, and what each has gained.
func sumByAccount(requests []request) (accounts, sums []int64) {
	gained := map[int64]int64{}
	for _, r := range requests {
		gained[r.Payer] -= r.Amount
		gained[r.Payee] += r.Amount
	}
	accounts = slices.Sorted(maps.Keys(gained))
	for _, account := range accounts {
		sums = append(sums, gained[account])
	}
	return accounts, sums
}
