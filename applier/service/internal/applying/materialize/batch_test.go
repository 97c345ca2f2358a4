package materialize

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// partition is a model of the marks, which changes them as the applier does.
type partition struct {
	viewstate.ReportsMark
	letters []waltz.ID // those that are open
	missed  bool       // the tables have a change that the reports lack
}

// write is one call of the handler.
func (p *partition) write(keeps bool, e extent) {
	next, current := advanced(p.ReportsMark, e)
	if keeps && current {
		p.Reports = next
	} else if e.counted > 0 {
		p.missed = true
	}
}

// step applies some transactions. Those that are held become letters, and divide the batch.
func (p *partition) step(keeps bool, held []bool, counted bool) {
	var calls []extent
	for i, isHeld := range held {
		p.Tables.HighWaterMark++
		if isHeld {
			p.Tables.Open++
			p.letters = append(p.letters, p.Tables.HighWaterMark)
			continue
		}
		if i == 0 || held[i-1] {
			calls = append(calls, extent{first: p.Tables.HighWaterMark})
		}
		call := &calls[len(calls)-1]
		call.last = p.Tables.HighWaterMark
		call.length++
		if counted {
			call.counted++
			p.Tables.Applied++
		}
	}
	for _, call := range calls {
		p.write(keeps, call)
	}
}

// retry applies the first n letters.
func (p *partition) retry(keeps bool, n int) {
	p.Tables.Epoch++
	p.Tables.Open -= int64(n)
	p.write(keeps, extent{first: p.letters[0], last: p.letters[n-1], length: int64(n), counted: int64(n)})
	p.letters = p.letters[n:]
}

func TestMarksAgreeOnlyIfNoChangeWasMissed(t *testing.T) {
	for seed := range uint64(50_000) {
		random := rand.New(rand.NewPCG(seed, 0))
		var p partition
		for range 8 {
			keeps := random.IntN(4) > 0
			switch action := random.IntN(5); {
			case action == 0:
				p.Tables.Epoch++ // a new lease, or an operator's request
			case action == 1 && len(p.letters) > 0:
				p.retry(keeps, 1+random.IntN(len(p.letters)))
			default:
				held := make([]bool, 1+random.IntN(3))
				for i := range held {
					held[i] = random.IntN(3) == 0
				}
				p.step(keeps, held, random.IntN(4) > 0)
			}
			if p.missed && p.Reports.SameRows(p.Tables) {
				t.Fatalf("seed %d: the marks agree: %+v", seed, p)
			}
		}
	}
}

func TestANewLeaseAndHeldTransactionsOutdateNothing(t *testing.T) {
	var p partition
	p.Tables.Epoch++
	p.step(true, []bool{false, false}, true)
	p.step(true, []bool{false, true, false, true}, true)
	p.Tables.Epoch++
	p.retry(true, 2)
	require.False(t, p.missed)
	require.Equal(t, p.Tables, p.Reports)
}
