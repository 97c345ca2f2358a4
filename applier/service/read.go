package service

import (
	"context"

	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/service/internal/rowtype"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// CatchUp waits until the tables have the effects of everything that was committed before the call.
// Use it before you read them with other tools.
func (s *Service) CatchUp(ctx context.Context) error {
	for p := range waltz.Partition(s.partitions) {
		if err := s.catchUp(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) catchUp(ctx context.Context, p waltz.Partition) error {
	end, err := s.log.HighWaterMark(ctx, p)
	if err != nil || end == waltz.None {
		return err
	}
	return s.view.WaitFor(ctx, p, end)
}

// Read calls read with the tables as they are now. They have the effects of everything that was
// committed before the call. Don't decide on what you read here: use [Service.Decide].
//
// If the tables lack dead letters, read is called all the same, and then Read returns a *txcontext.IncompleteError.
// Ignore that error where an incomplete list is better than none.
func (s *Service) Read(ctx context.Context, read func(ctx context.Context, view View) error) error {
	s.within(ctx, nil, nil)
	if err := s.CatchUp(ctx); err != nil {
		return err
	}
	return s.view.Snapshot(ctx, 0, "", func(ctx context.Context, v View, _ txcontext.State) error {
		incomplete, err := s.incomplete(ctx, v)
		if err == nil {
			err = read(ctx, v)
		}
		if err == nil && incomplete != nil {
			return incomplete
		}
		return err
	})
}

// incomplete returns the first partition whose tables lack transactions, or nil.
func (s *Service) incomplete(ctx context.Context, v View) (*txcontext.IncompleteError, error) {
	query := s.dialect.Placeholders(`SELECT ` + s.dialect.Quote("partition") + `, high_water_mark, open_letters FROM waltz_high_water_marks WHERE name = ? AND version = 1 AND open_letters > 0`)
	rows, err := v.Query(ctx, query, s.Name())
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // Err has told
	if !rows.Next() {
		return nil, rows.Err()
	}
	var p, mark, open int64
	err = rows.Scan(&p, &mark, &open)
	return &txcontext.IncompleteError{Partition: waltz.Partition(p), Mark: waltz.ID(mark), Open: int(open)}, err
}

// complete calls read with the tables, if they lack nothing of a partition.
func (s *Service) complete(ctx context.Context, p waltz.Partition, read func(context.Context, View) error) error {
	return s.view.Snapshot(ctx, p, "", func(ctx context.Context, v View, at txcontext.State) error {
		if at.Open > 0 {
			return &txcontext.IncompleteError{Partition: p, Mark: at.Mark, Open: at.Open}
		}
		return read(ctx, v)
	})
}

// remembered calls read with the memory, when that has a transaction.
func (s *Service) remembered(ctx context.Context, p waltz.Partition, id waltz.ID, read func(context.Context, *memory.Reads[View]) error) error {
	if err := s.memory.WaitFor(ctx, p, id); err != nil {
		return err
	}
	return s.memory.Snapshot(ctx, p, "", func(ctx context.Context, r *memory.Reads[View], _ txcontext.State) error { return read(ctx, r) })
}

// getRow returns a row with the effects of everything that is committed.
func (s *Service) getRow(ctx context.Context, u *use) (row rowtype.Row, _ error) {
	ctx, cancel := context.WithTimeout(ctx, s.requestMax)
	defer cancel()
	p, t := s.partition(u), u.of.table
	if s.memory == nil {
		if err := s.catchUp(ctx, p); err != nil {
			return row, err
		}
		err := s.complete(ctx, p, func(ctx context.Context, v View) error {
			rows, err := t.load(ctx, v, []string{u.key})
			row = rows[u.key]
			return err
		})
		return row, err
	}
	end, err := s.log.HighWaterMark(ctx, p)
	if err != nil {
		return row, err
	}
	err = s.remembered(ctx, p, end, func(ctx context.Context, r *memory.Reads[View]) error {
		row, err = t.memory.Get(ctx, r, u.key)
		return err
	})
	return row, err
}
