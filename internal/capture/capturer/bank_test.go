package capturer_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

const bank = `
	CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL DEFAULT 0);
	INSERT INTO accounts (id) SELECT generate_series(0, 299);
	CREATE TABLE journal (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), amount int);
	CREATE TABLE docs (id int PRIMARY KEY, tag text, doc text);
	INSERT INTO docs SELECT d, 'a', 'a' || ` + long + ` FROM generate_series(0, 3) d`

func bankColumns() map[string][]string {
	return map[string][]string{"accounts": {"balance"}, journal: {"amount"}, "docs": {"tag", "doc"}}
}

// audit returns an error unless the reader has a state that the bank's transactions can leave.
func (r *rig) audit() error {
	sum := 0
	for _, table := range []string{"accounts", journal} {
		for _, row := range r.mirror(table).rows {
			amount, err := strconv.Atoi(row[2])
			if err != nil {
				return err
			}
			sum += amount
		}
	}
	docs := r.mirror("docs").rows
	for _, row := range docs {
		if !strings.HasPrefix(row[3], row[2]) {
			return fmt.Errorf("a document with tag %s begins with %.10s", row[2], row[3])
		}
	}
	if sum != 0 || len(docs) != 4 {
		return fmt.Errorf("the sum is %d, and there are %d documents", sum, len(docs))
	}
	return nil
}

func bankTransaction(random *rand.Rand) string {
	amount := random.IntN(100)
	sql := fmt.Sprintf("UPDATE accounts SET balance = balance + %d WHERE id = %d; INSERT INTO journal (amount) VALUES (%d);", amount, random.IntN(300), -amount)
	switch doc := random.IntN(4); random.IntN(12) {
	case 0:
		sql += fmt.Sprintf("UPDATE docs SET id = id + 4 WHERE id %% 4 = %d", doc)
	case 1:
		sql += fmt.Sprintf("UPDATE docs SET tag = '%c', doc = '%[1]c' || substr(doc, 2) WHERE id %% 4 = %d", 'a'+random.IntN(26), doc)
	case 2:
		sql += fmt.Sprintf("UPDATE docs SET tag = tag WHERE id %% 4 = %d", doc)
	case 3, 4, 5:
		sql += "SET LOCAL synchronous_commit = off"
	}
	return sql
}

// workload counts the transactions of the clients. They pause when they are far past the last goal,
// because on a busy machine the capturer would never catch up with clients that write forever.
type workload struct {
	committed, goal atomic.Int64
}

func (w *workload) paused() bool { return w.committed.Load() >= w.goal.Load()+600 }

// clients run the bank's transactions until stop is called. They reconnect after any error.
func (r *rig) clients(url string, seed uint64) (done *workload, stop func()) {
	done = new(workload)
	ctx, cancel := context.WithCancel(r.ctx())
	var group sync.WaitGroup
	for client := range uint64(3) {
		group.Go(func() {
			random := rand.New(rand.NewPCG(seed, client))
			pace := time.NewTicker(10 * time.Millisecond)
			defer pace.Stop()
			for ; ctx.Err() == nil; <-pace.C {
				conn, err := pgconn.Connect(r.ctx(), url)
				if err != nil {
					continue
				}
				for ; ctx.Err() == nil; <-pace.C {
					if done.paused() {
						continue
					}
					if conn.Exec(r.ctx(), bankTransaction(random)).Close() != nil {
						break
					}
					done.committed.Add(1)
				}
				_ = conn.Close(r.ctx())
			}
		})
	}
	stop = func() {
		cancel()
		group.Wait()
	}
	r.Cleanup(stop)
	return done, stop
}

// pass waits until some more transactions are done.
func (r *rig) pass(done *workload, n int) {
	r.Helper()
	goal := done.committed.Load() + int64(n)
	done.goal.Store(goal)
	r.until("the clients have continued", func() bool { return done.committed.Load() >= goal })
}

// agreeDurably is like agree, and includes asynchronous commits.
func (r *rig) agreeDurably() {
	r.Helper()
	r.exec("INSERT INTO journal (amount) VALUES (0)")
	r.agree()
}

func TestEveryCommitIsAStateOfTheSource(t *testing.T) {
	t.Parallel()
	server := dbtest.PostgreSQL(t)
	r := rigAt(t, server.URL("postgres"), bank, bankColumns())
	r.options.ChunkBytes = 1000
	audits := 0
	r.check = func() error {
		audits++
		return r.audit()
	}
	seed := testrun.Size(1, 2, rand.Uint64())
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	done, stop := r.clients(r.url, seed)
	r.start()
	harmless := []func(){
		func() { r.halt(); r.pass(done, 20); r.start() },
		func() { old := r.run; r.start(); require.NoError(t, old.stop()) },
		func() { r.faults.FailAppends(0.1, random.Uint64()); r.pass(done, 30); r.faults.FailAppends(0, 0) },
		func() {
			r.exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name LIKE 'waltz capture%'")
		},
		func() { r.ask(capture.Request{Tables: []capture.TableName{{Schema: "public", Name: "accounts"}}}) },
		func() {
			require.NoError(t, server.Kill())
			require.NoError(t, server.Start())
			r.conn = r.connect()
		},
	}
	harmful := []func(){
		func() {
			r.exec("ALTER TABLE accounts ALTER balance TYPE int USING -balance; UPDATE accounts SET balance = -balance")
		},
		func() { r.halt(); r.dropSlot(); r.pass(done, 5); r.start() },
	}
	play := func(events []func()) {
		for _, i := range random.Perm(len(events)) {
			events[i]()
			r.pass(done, random.IntN(40))
		}
	}
	r.catchUp()
	id := r.id(journal)
	play(harmless)
	r.catchUp()
	require.Equal(t, id, r.id(journal), "no change was lost")
	for range testrun.Size(1, 3, 30) {
		play(slices.Concat(harmless[:5], harmful))
		r.catchUp()
	}

	// A slow capturer merges more commits into one record, so only a pause after each makes sure of an audit.
	for range 20 {
		r.pass(done, 1)
		r.catchUp()
	}

	stop()
	r.agreeDurably()
	require.Greater(t, audits, 20)
}
