package service_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// verdict says in one word what an instance answers to a readiness check and to a decision. Both must agree.
func (r *running) verdict() string {
	r.t.Helper()
	readiness := r.Check(r.t.Context())
	decision := r.tryPut(clientSet{1, "free"})

	switch {
	case readiness == nil && decision == nil:
		return "serves"
	case errors.Is(readiness, service.ErrFenced) && errors.Is(decision, service.ErrFenced):
		return "fenced"
	}
	return fmt.Sprintf("readiness: %v; decision: %v", readiness, decision)
}

func TestWhoServesAfterEachKindOfRelease(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	unchanged := append(shopWith(), settingIn(wallets), newRoster().kind())
	withIndex := append(shopWith(), settingIn(wallets), teamRoster().kind())
	copies := service.NewTable[string, wallet]("copies")
	withTable := append(shopWith(), settingIn(wallets, copies).FromNowOn(), newRoster().kind())

	for _, c := range []struct {
		name           string
		program        []service.Event
		version, fence int
		old            string
		records        int // of the fence; a first index has a notice before its record
	}{
		{"restart", unchanged, 1, 0, "serves", 0},
		{"fence", unchanged, 1, 1, "fenced", 1},
		{"version", unchanged, 2, 0, "serves", 0},
		{"version and fence", unchanged, 2, 1, "fenced", 1},
		{"index", withIndex, 1, 0, "fenced", 2},
		{"index and fence", withIndex, 1, 1, "fenced", 2},
		{"index and version", withIndex, 2, 0, "fenced", 2},
		{"table from now on", withTable, 1, 0, "serves", 0},
		{"table from now on and fence", withTable, 1, 1, "fenced", 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := onSQLite(t, 1)
				old := s.start(unchanged...)
				old.put(funded{"a", 1}, enrol(1, "ann", "t0"))

				next := s.version(c.version).fenced(c.fence).start(c.program...)
				settle()

				require.Len(t, s.logged(fence.Kind), c.records, "a takeover needs no request and no probe")
				require.Equal(t, c.old, old.verdict())
				require.Equal(t, "serves", next.verdict())
				require.Len(t, s.logged(fence.Kind), c.records)
			})
		})
	}
}
