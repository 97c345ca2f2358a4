package pgstorage

import (
	"bytes"
	"context"
	"os"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/pglog/logdb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

var servers dbtest.Servers

func TestMain(m *testing.M) {
	testrun.Also(testrun.OnPostgreSQL)
	os.Exit(servers.Run(m))
}

func openDB(t testing.TB, address string) *logdb.DB {
	db, err := logdb.Open(t.Context(), address, logdb.Options{Create: true})
	require.NoError(t, err)
	t.Cleanup(db.Close)
	return db
}

// process returns a storage with its own connections.
func process(t testing.TB, address string) *Storage {
	s := New(openDB(t, address), nil)
	t.Cleanup(func() { s.Close() })
	return s
}

// admin is a plain connection to the log's database.
type admin struct {
	t    testing.TB
	conn *pgx.Conn
}

func connect(t testing.TB, address string) admin {
	conn, err := pgx.Connect(t.Context(), address+"&search_path=waltz_log")
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close(context.WithoutCancel(t.Context())) })
	return admin{t, conn}
}

func (a admin) exec(statement string, args ...any) {
	a.t.Helper()
	_, err := a.conn.Exec(a.t.Context(), statement, args...)
	require.NoError(a.t, err)
}

func (a admin) number(query string) (n int) {
	a.t.Helper()
	require.NoError(a.t, a.conn.QueryRow(a.t.Context(), query).Scan(&n))
	return n
}

func (a admin) await(want int, query string) {
	a.t.Helper()
	require.Eventually(a.t, func() bool { return a.number(query) == want }, time.Minute, 5*time.Millisecond, query)
}

// owner has a session of a partition. The time of each record is ten times its ID.
type owner struct {
	t    testing.TB
	s    *Storage
	next session.Append
}

func own(t testing.TB, s *Storage, p txn.Partition, id txn.SessionID) *owner {
	t.Helper()
	got, err := s.Open(t.Context(), session.Open{Partition: p, Session: id})
	require.NoError(t, err)
	require.NoError(t, s.Install(t.Context(), session.Install{Partition: p, Session: id, Replica: got.Replica, Last: got.Last}))
	return &owner{t, s, session.Append{Partition: p, Session: id, Replica: got.Replica, PrevID: got.Last, PrevStamp: got.Told(Name).Stamp}}
}

// message returns the next append, with a record for each size of data.
func (o *owner) message(sizes ...int) session.Append {
	m := o.next
	m.Committed = m.PrevID
	for _, size := range sizes {
		o.next.PrevID++
		id := o.next.PrevID
		rec := record.Record{Partition: m.Partition, ID: id, Stamp: m.Session, Time: txn.Timestamp(10 * id), Data: bytes.Repeat([]byte{byte(id)}, size)}
		m.Records = record.Append(m.Records, &rec, nil)
	}
	o.next.PrevStamp = m.Session
	return m
}

func (o *owner) send(m session.Append) <-chan error {
	answer := make(chan error, 1)
	if err := o.s.TryAppend(m, func(_ session.Appended, err error) { answer <- err }); err != nil {
		answer <- err
	}
	return answer
}

func (o *owner) append(sizes ...int) {
	o.t.Helper()
	require.NoError(o.t, <-o.send(o.message(sizes...)))
}

func (o *owner) confirm() error {
	return o.s.Confirm(o.t.Context(), session.Confirm{Partition: o.next.Partition, Session: o.next.Session, Replica: o.next.Replica})
}

func (o *owner) trim(start txn.ID) {
	o.t.Helper()
	m := session.Trim{Partition: o.next.Partition, Session: o.next.Session, Replica: o.next.Replica, Start: start, Stamp: o.next.PrevStamp}
	require.NoError(o.t, o.s.Trim(o.t.Context(), m))
}

func requireRefused(t *testing.T, want session.Reason, err error) {
	t.Helper()
	got, _ := session.Refused(err)
	require.Equal(t, want, got, "%v", err)
}
