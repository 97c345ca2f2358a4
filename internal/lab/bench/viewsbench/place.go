package viewsbench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks"
)

// place is the sink of one mode in its scratch place, and what was measured there. The sink is
// open only during its turns, so that it takes neither time nor memory from the others.
type place struct {
	*comparison
	mode    Mode
	address string
	planner Planner

	fill  time.Duration
	turns []turn
	heap  int64
	idle  []time.Duration
}

// parse returns the sink, with or without the mode's view.
func (p *place) parse(withView bool) (*sinks.Sink, error) {
	text := fmt.Sprintf(file, p.Batch)
	if v := p.mode.view(); withView {
		text += fmt.Sprintf(derived, v.name, v.over(""))
	}
	address, err := p.planner.in(p.address)
	if err != nil {
		return nil, err
	}
	return sinks.Parse("bench.yaml", []byte(text), sinks.Options{DB: address})
}

// opened calls do while the mode's sink is open.
func (p *place) opened(ctx context.Context, hooks applier.Hooks, do func(sinks.View) error) error {
	s, err := p.parse(p.mode.materialized())
	if err != nil {
		return err
	}
	v, err := s.OpenLog(ctx, p.log, applier.Options{Hooks: hooks})
	if err != nil {
		return err
	}
	return errors.Join(do(v), v.Close())
}

// install lets the sink make what it lacks in the database, and returns how long that took.
func (p *place) install(ctx context.Context, withView bool) (time.Duration, error) {
	s, err := p.parse(withView)
	if err != nil {
		return 0, err
	}
	began := time.Now()
	v, err := s.OpenLog(ctx, p.log, applier.Options{})
	if err != nil {
		return 0, err
	}
	return time.Since(began), v.Close()
}

// prepare makes and loads the tables, and then adds the view, which is filled from them.
func (p *place) prepare(ctx context.Context) (err error) {
	if _, err := p.install(ctx, false); err != nil {
		return err
	}
	if err := sqldb.Exec(ctx, p.address, p.load()...); err != nil {
		return err
	}
	if p.mode == None {
		return nil
	}
	if p.mode.materialized() {
		p.fill, err = p.install(ctx, true)
		return err
	}
	create := p.createRefreshed()
	if p.mode == PgIVM {
		create = p.createPgIVM()
	}
	began := time.Now()
	err = sqldb.Exec(ctx, p.address, create...)
	p.fill = time.Since(began)
	return err
}
