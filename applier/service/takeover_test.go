package service_test

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestAReleaseThatMayNotWriteItsTableFencesNobody(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	t.Parallel()
	s := newSite(t, "postgresql", 1)
	require.NoError(t, service.Migrate(t.Context(), s.Options, onFunded))
	old := s.limited().start(onFunded)
	old.put(funded{"a", 1})

	next := []service.Event{onFunded, signingUp(asTyped)}
	require.NoError(t, service.Migrate(t.Context(), s.Options, next...))
	s.sql("GRANT SELECT, INSERT, UPDATE ON ALL TABLES IN SCHEMA public TO PUBLIC")
	require.ErrorContains(t, s.limited().fenced(1).start(next...).ends(), "waltz migrate grants")
	old.put(funded{"a", 1})
}

func TestAnIndexWithAnUnsteadyFunctionIsNotSealed(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	old := s.start(newRoster().kind())
	old.put(enrol(1, "ann", "t0"))
	var calls atomic.Int64
	unsteady := newRoster().withNicks("nick", func(nick string) string { return fmt.Sprint(nick, calls.Add(1)) })
	require.ErrorContains(t, s.start(unsteady.kind()).ends(), "it gives another entry")
	old.put(enrol(2, "bob", "t0"))
}
