package viewsbench

import (
	"slices"

	"github.com/waltz-log/waltz/internal/lab/bench"
)

// Figures are the results.
type Figures struct {
	Database string     `json:"database"`
	Orders   int        `json:"orders"`
	Batch    int        `json:"batch"`
	Batches  int        `json:"batches"`
	Rounds   int        `json:"rounds"`
	Modes    []Result   `json:"modes"`
	LeftOut  []Omission `json:"left_out,omitempty"`
}

// Result has the figures of one mode. What was not measured is zero. The rate, the ratios and the size of the
// batches are medians of the rounds. Ratios are taken within each round, in which the machine was in about one state.
type Result struct {
	Mode      Mode    `json:"mode"`
	PerSec    float64 `json:"tx_per_sec"`
	ToNone    float64 `json:"ratio_to_none,omitempty"`
	ToPgIVM   float64 `json:"ratio_to_pg_ivm,omitempty"` // only of modes with the same view
	MeanBatch float64 `json:"mean_batch"`
	Fill      float64 `json:"fill_ms,omitempty"`
	Heap      int64   `json:"peak_heap_bytes"`
	IdleP50   float64 `json:"idle_visible_p50_ms,omitempty"`
	IdleP99   float64 `json:"idle_visible_p99_ms,omitempty"`
	Planner   Planner `json:"planner,omitempty"`
}

// Omission is a mode that could not be measured.
type Omission struct {
	Mode   Mode   `json:"mode"`
	Reason string `json:"reason"`
}

func (c *comparison) figures(leftOut []Omission) Figures {
	f := Figures{Database: string(c.dialect), Orders: c.Orders, Batch: c.Batch, Batches: c.Batches, Rounds: c.Rounds, LeftOut: leftOut}
	for _, p := range c.places {
		r := Result{
			Mode: p.mode, ToNone: p.ratioTo(None), Fill: bench.Millis(p.fill), Heap: p.heap, Planner: p.planner,
			PerSec:    p.median(func(round int) float64 { return p.turns[round].perSec }),
			MeanBatch: p.median(func(round int) float64 { return p.turns[round].batch }),
		}
		if p.mode != None && p.mode.view().name == PgIVM.view().name {
			r.ToPgIVM = p.ratioTo(PgIVM)
		}
		if len(p.idle) > 0 {
			r.IdleP50, r.IdleP99 = bench.Millis(bench.Quantile(p.idle, 50)), bench.Millis(bench.Quantile(p.idle, 99))
		}
		f.Modes = append(f.Modes, r)
	}
	return f
}

// ratioTo returns the rate in relation to that of another mode, or 0 if that has not run.
func (p *place) ratioTo(m Mode) float64 {
	i := slices.IndexFunc(p.places, func(other *place) bool { return other.mode == m })
	if i < 0 {
		return 0
	}
	return p.median(func(round int) float64 { return p.turns[round].perSec / p.places[i].turns[round].perSec })
}

func (c *comparison) median(of func(round int) float64) float64 {
	all := make([]float64, c.Rounds)
	for round := range all {
		all[round] = of(round)
	}
	slices.Sort(all)
	return (all[(c.Rounds-1)/2] + all[c.Rounds/2]) / 2
}
