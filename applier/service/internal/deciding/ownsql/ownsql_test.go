package ownsql

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/envelope"
	"github.com/waltz-log/waltz/applier/service/internal/deciding/spelling"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/modeltest"
	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/waltz"
)

// site is a service with an empty log. Its one kind adds a user, and names that entity.
type site struct {
	*Checker
	t       *testing.T
	view    model.View
	users   *model.Subject
	applied int // in dry runs
}

var errTooLong = errors.New("too long")

func (*site) CatchUp(context.Context) ([]waltz.ID, error)              { return nil, nil }
func (*site) WaitFor(context.Context, waltz.Partition, waltz.ID) error { return nil }
func (*site) Retryable(_ context.Context, err error) error             { return err }

func (*site) HighWaterMark(context.Context, waltz.Partition) (waltz.ID, error) {
	return waltz.None, nil
}

func (*site) Fault(err error) (applier.Fault, bool) {
	if errors.Is(err, errTooLong) {
		return applier.Fault{Code: "22001"}, true
	}
	return applier.Fault{}, false
}

func (s *site) Aside(ctx context.Context, keep bool, work func(context.Context, model.View) error) error {
	require.NoError(s.t, s.view.SQL.Exec(ctx, "BEGIN"))
	err := work(ctx, s.view)
	end := "ROLLBACK"
	if keep && err == nil {
		end = "COMMIT"
	}
	require.NoError(s.t, s.view.SQL.Exec(ctx, end))
	return err
}

// query is an entity whose value is a number.
type query struct {
	model.Entity
	text string
}

func entity(name waltz.LockName, text string) *model.Subject {
	return &model.Subject{LockName: name, Placement: model.Together, Entity: query{text: text}}
}

func (query) HasStringKey() bool          { return true }
func (query) Normalize(key string) string { return key }
func (query) Names(string) bool           { return false }

func (q query) Load(ctx context.Context, v model.View, key string) (any, error) {
	var n int
	err := v.SQL.QueryRow(ctx, q.text, key).Scan(&n)
	return n, err
}

func newSite(t *testing.T) *site {
	s := &site{t: t, view: modeltest.SQLite(t, `CREATE TABLE users (name TEXT COLLATE NOCASE)`)}
	s.users = entity("user", `SELECT count(*) FROM users WHERE name = ?`)
	d := modeltest.Kind[string]("joined", nil)
	d.Subjects = []*model.Subject{s.users}
	d.Changes = func(v any) []model.Change { return []model.Change{{Use: *modeltest.Use(s.users, v.(string))}} }
	d.Apply = func(ctx context.Context, tx model.View, _ waltz.Committed, v any) error {
		if len(v.(string)) > 8 {
			return errTooLong
		}
		return tx.SQL.Exec(ctx, `INSERT INTO users VALUES (?)`, v)
	}
	program, err := model.NewProgram([]model.Declaration{d})
	require.NoError(t, err)
	s.Checker = New(Options{
		Program: program, Dialect: s.view.Dialect, Tables: s, Log: s, Logger: warnings.New(slog.New(slog.DiscardHandler)),
		Apply: func(ctx context.Context, tx model.View, k *model.Kind, c waltz.Committed) error {
			s.applied++
			v, _ := k.Decode(c)
			return k.Apply(ctx, tx, c, v)
		},
	})
	require.NoError(t, s.Inspect(t.Context(), s.view.Conn()))
	return s
}

func (s *site) join(name string, reads ...*model.Subject) error {
	put, err := s.Program.Kinds[0].Prepare(name)
	require.NoError(s.t, err)
	d := Decision{Put: put}
	for _, of := range reads {
		d.Reads = append(d.Reads, model.Read{Use: *modeltest.Use(of, name)})
	}
	return s.CheckPut(s.t.Context(), d)
}

func TestOnlyNewExtremesGetADryRun(t *testing.T) {
	s := newSite(t)
	s.dryRuns[s.Program.Kinds[0]].Fitted = envelope.New(envelope.Ordinary{TextMax: 3})
	for _, c := range []struct {
		name    string
		dryRuns int
	}{{"ada", 0}, {"barbara", 1}, {"edsger", 1}} {
		require.NoError(t, s.join(c.name))
		require.Equal(t, c.dryRuns, s.applied, c.name)
	}
	for range 2 {
		require.ErrorContains(t, s.join("christopher"), "too long")
	}
}

func TestADryRunThatTimesOutProvesNothing(t *testing.T) {
	want := context.DeadlineExceeded
	s := newSite(t)
	apply := s.Apply
	s.Apply = func(context.Context, model.View, *model.Kind, waltz.Committed) error { return context.DeadlineExceeded }
	total := entity("total", `SELECT count(*) + length(?) FROM users`)
	for range probeBudget + 1 {
		require.ErrorIs(t, s.join("ada", total), want)
	}
	s.dryRuns[s.Program.Kinds[0]].Fitted = envelope.New(envelope.Ordinary{TextMax: 3})
	require.ErrorIs(t, s.join("christopher"), want)
	s.Apply = apply
	require.ErrorContains(t, s.join("christopher"), "too long")
	require.ErrorContains(t, s.join("ada", total), `changes the entity "total"`, "an outage does not use up the probe")
}

func TestAForgottenChangeIsFound(t *testing.T) {
	s := newSite(t)
	for range 10 {
		require.NoError(t, s.join("ada", s.users, entity("constant", `SELECT length(?)`)))
	}
	require.Equal(t, probeBudget/probeCost, s.applied, "a probe ends")
	for range 2 {
		require.ErrorContains(t, s.join("ada", entity("total", `SELECT count(*) + length(?) FROM users`)), `changes the entity "total"`)
	}
}

func TestTheFirstSpellingOwnsAKey(t *testing.T) {
	s := newSite(t)
	decline := func(name string) error {
		return s.CheckDecline(t.Context(), []model.Read{{Use: *modeltest.Use(s.users, name)}})
	}
	require.NoError(t, decline("ADA"), "a decline claims nothing")
	require.NoError(t, s.join("Ada"))
	require.ErrorIs(t, s.join("ada"), spelling.ErrTaken)
	require.ErrorIs(t, decline("ADA"), spelling.ErrTaken)
	require.NoError(t, s.join("Ada"))

	rebuilt := []*model.Transaction{{Parsed: s.Program.Kinds[0].Evaluate("Bob")}}
	require.NoError(t, s.ClaimKeys(t.Context(), s.view, rebuilt))
	require.ErrorIs(t, s.join("bob"), spelling.ErrTaken)
}
