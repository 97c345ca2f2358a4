package deploy_test

import (
	"bytes"
	"context"
	"database/sql"
	"log/slog"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/deploy"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// site is a file with an applier's tables, and a log and a store that have no transactions.
type site struct {
	deploy.Log
	t      *testing.T
	db     *sql.DB
	logged bytes.Buffer
}

func (*site) HighWaterMark(context.Context, waltz.Partition) (waltz.ID, error) {
	return waltz.None, nil
}
func (*site) Contended(error) bool                   { return false }
func (*site) Retryable(context.Context, error) error { return nil }

func newSite(t *testing.T) *site {
	t.Parallel()
	db, err := sqlite.OpenDB(filepath.Join(t.TempDir(), "app.db"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	m, err := migrations.New(db, migrations.SQLite, migrations.Options{})
	require.NoError(t, err)
	_, err = m.Up(t.Context())
	require.NoError(t, err)
	s := &site{t: t, db: db}
	s.exec(`INSERT INTO waltz_high_water_marks (name, version, partition, high_water_mark, epoch, owner, lease_until, log_id, meaning_hash,
		state, updated_at, applied, open_letters, skipped, last_error_code) VALUES ('shop', 1, 0, -1, 3, '', 0, '', '', '', 0, 0, 0, 0, '')`)
	return s
}

func (s *site) exec(statement string) {
	_, err := s.db.Exec(statement)
	require.NoError(s.t, err)
}

func (s *site) count(from string) (n int) {
	require.NoError(s.t, s.db.QueryRow("SELECT count(*) FROM "+from).Scan(&n))
	return n
}

func kind[T any](name string) model.Declaration {
	return model.Declaration{
		Name: name, Header: txn.HeaderOf(name), Type: reflect.TypeFor[T](), JSON: true,
		Decode:  func(waltz.Committed) (any, error) { return nil, nil },
		Apply:   func(context.Context, model.View, waltz.Committed, any) error { return nil },
		Changes: func(any) []model.Change { return nil },
	}
}

var (
	sold     = kind[struct{ Seat string }]("sold")
	returned = kind[struct{ Reason string }]("returned")
)

// start starts a program. o needs only what differs from a service shop without statements.
func (s *site) start(o deploy.Options, kinds ...model.Declaration) (*deploy.Metadata, error) {
	program, err := model.NewProgram(kinds)
	require.NoError(s.t, err)
	if o.Service == "" {
		o.Service = "shop"
	}
	o.Version = 1
	o.Partitions = 1
	o.Program = program
	o.Logger = slog.New(slog.NewTextHandler(&s.logged, nil))
	m := deploy.New(o)
	_, err = m.Start(s.t.Context(), deploy.Site{DB: s.db, Log: s, Tables: s})
	return m, err
}

func (s *site) mustStart(o deploy.Options, kinds ...model.Declaration) *deploy.Metadata {
	s.t.Helper()
	m, err := s.start(o, kinds...)
	require.NoError(s.t, err)
	return m
}

func (s *site) admit(m *deploy.Metadata, k model.Declaration) (model.Admission, error) {
	seen := &registry.Seen{Header: k.Header, Own: waltz.None, Has: func(int) bool { return true }}
	return m.Admit(s.t.Context(), model.View{SQL: anydb.Standard(s.db)}, []*registry.Seen{seen})
}

func TestBatchesReadWhatAnotherStartHasStored(t *testing.T) {
	s := newSite(t)
	old := s.mustStart(deploy.Options{}, sold)
	a, err := s.admit(old, sold)
	require.NoError(t, err)
	require.EqualValues(t, 3, a.Position.Epoch)

	next := s.mustStart(deploy.Options{}, sold, returned)
	_, err = s.admit(old, returned)
	require.ErrorIs(t, err, registry.ErrOutdated)
	_, err = s.admit(next, returned)
	require.NoError(t, err)
	_, err = s.start(deploy.Options{}, sold)
	require.ErrorContains(t, err, `the kind "returned" is missing`)
}

func TestStatementsAreExecutedOnce(t *testing.T) {
	s := newSite(t)
	statements := []string{"CREATE TABLE seats (id INTEGER)", "INSERT INTO seats VALUES (1)"}
	s.mustStart(deploy.Options{Statements: statements[:1]}, sold)
	s.mustStart(deploy.Options{Statements: statements}, sold)
	s.mustStart(deploy.Options{Statements: statements}, sold)
	s.mustStart(deploy.Options{Statements: statements[:1]}, sold) // a rollback
	require.Equal(t, 1, s.count("seats"))

	_, err := s.start(deploy.Options{Statements: []string{"CREATE TABLE seats (id TEXT)"}}, sold)
	require.ErrorContains(t, err, "statement 1 of Tables has changed")
	_, err = s.start(deploy.Options{Service: "renamed", Statements: statements}, sold)
	require.ErrorContains(t, err, `the table seats belongs to the service "shop"`)
}

func TestAFailedStatementTakesItsKindsBack(t *testing.T) {
	s := newSite(t)
	old := s.mustStart(deploy.Options{}, sold)
	_, err := s.start(deploy.Options{Statements: []string{"CREATE TABEL"}}, sold, returned)
	require.ErrorContains(t, err, "statement 1")
	_, err = s.admit(old, returned)
	require.NoError(t, err, "no program has declared it")
}

// The operator's tools read the metadata without package registry.
func TestOperatorsReadTheStoredFormat(t *testing.T) {
	s := newSite(t)
	m := s.mustStart(deploy.Options{}, sold)
	store := viewstate.On(sqltable.Standard(s.db), m.Dialect)
	text, err := store.Metadata(t.Context(), "shop")
	require.NoError(t, err)
	r, err := registry.Parse(text)
	require.NoError(t, err)
	r.Tables["seats"] = &registry.Table{Made: true, Columns: "key (seat text)"}
	r.Kinds[sold.Header].Changes = map[string]*registry.Part{
		registry.Subject{Sort: registry.Entity, Name: "hall"}.ID(): {},
		registry.Subject{Sort: registry.Kept, Name: "seats"}.ID():  {},
	}
	summary, err := viewstate.Summarize(r.String())
	require.NoError(t, err)
	require.Equal(t, map[string]string{"seats": "key (seat text)"}, summary.Columns)
	summary.Columns = nil
	require.Equal(t, map[waltz.Header]bool{sold.Header: true}, summary.Kinds)
	summary.Kinds = nil
	require.Contains(t, summary.Declared.Tables, "seats")
	summary.Declared = viewstate.Declarations{}
	kinds := []waltz.Header{sold.Header}
	require.Equal(t, map[string]viewstate.Locked{"hall": {Kinds: kinds}, "seats": {Table: "seats", Kinds: kinds}}, summary.Locked)
	require.Empty(t, summary.Followed)
	summary.Locked = nil
	summary.Followed = nil
	require.Equal(t, viewstate.Summary{Version: 1, Served: true, Tables: []string{"seats"}, Made: []string{"seats"}, Entities: []string{"hall"}}, summary)
}
