package seatcheck

import (
	"go/build"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// truthful is a round in which a promotion at second 45 loses seat B, which is then sold again.
func truthful() Round {
	call := func(second int64, b Booking, o Outcome, id int) Call {
		return Call{Booking: b, Began: time.Unix(second, 0), Ended: time.Unix(second+1, 0), Outcome: o, ID: id}
	}
	return Round{
		Calls: []Call{
			call(10, Booking{"A", 1}, Acknowledged, 1),
			call(20, Booking{"A", 2}, Refused, 0),
			call(30, Booking{"B", 3}, Acknowledged, 2),
			call(40, Booking{"B", 4}, Refused, 0),
			call(50, Booking{"B", 5}, Acknowledged, 2),
			call(60, Booking{"C", 6}, Unknown, 0),
		},
		Surviving:   State{Log: Log{{}, {"A", 1}, {"B", 5}, {"C", 6}}, Mark: 2, Table: []Booking{{"A", 1}, {"B", 5}}},
		Abandoned:   Log{{}, {"A", 1}, {"B", 3}},
		AbandonedAt: time.Unix(45, 0),
	}
}

func TestDoctoredHistories(t *testing.T) {
	for name, c := range map[string]struct {
		want   string
		doctor func(*Round)
	}{
		"lost booking returns":   {"sold twice", func(r *Round) { r.Surviving.Log[3] = Booking{"B", 3} }},
		"twice on old primary":   {"sold twice", func(r *Round) { r.Abandoned[0] = Booking{"B", 4} }},
		"invented booking":       {"nobody has asked", func(r *Round) { r.Surviving.Log[3].Customer = 7 }},
		"synchronous loss":       {"not at its position", func(r *Round) { r.Abandoned = nil }},
		"never written":          {"not at its position", func(r *Round) { r.Abandoned = r.Abandoned[:2] }},
		"wrong position":         {"not at its position", func(r *Round) { r.Calls[0].ID = 2 }},
		"lost after promotion":   {"not at its position", func(r *Round) { r.AbandonedAt = time.Unix(25, 0) }},
		"refusal of a free seat": {"untrue", func(r *Round) { r.Calls[1].Seat = "D" }},
		"refusal of the buyer":   {"untrue", func(r *Round) { r.Calls[5].Outcome = Refused }},
		"refusal from lost tail": {"untrue", func(r *Round) { r.AbandonedAt = time.Unix(35, 0) }},
		"internal error":         {"unexpected", func(r *Round) { r.Calls[5].Outcome = Unexpected }},
		"row from lost tail":     {"has the row", func(r *Round) { r.Surviving.Table[1].Customer = 3 }},
		"row above the mark":     {"has the row", func(r *Round) { r.Surviving.Mark = 1 }},
		"missing row":            {"lacks 1", func(r *Round) { r.Surviving.Mark = 3 }},
		"mark from lost tail":    {"beyond", func(r *Round) { r.Surviving.Mark = 4 }},
	} {
		r := truthful()
		c.doctor(&r)
		require.ErrorContains(t, new(Checker).Check(r), c.want, name)
	}
}

func TestACheckedLogMayOnlyGrow(t *testing.T) {
	var c Checker
	require.NoError(t, c.Check(truthful()))
	require.Equal(t, Counts{Acknowledged: 3, Refused: 2, Unknown: 1, Sold: 3, Lost: 1, Resold: 1}, c.Counts)
	next := Round{Surviving: truthful().Surviving}
	next.Surviving.Log[3] = Booking{}
	require.ErrorContains(t, c.Check(next), "no longer begins")
}

func TestItSharesNoCodeWithWaltz(t *testing.T) {
	pkg, err := build.ImportDir(".", 0)
	require.NoError(t, err)
	for _, path := range pkg.Imports {
		require.NotContains(t, path, "waltz")
	}
}
