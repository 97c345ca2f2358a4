package sqlite

import "context"

// Aside implements driver.Database.
func (d *database) Aside(ctx context.Context, keep bool, work func(context.Context, Tx) error) (err error) {
	var s *session
	select {
	case s = <-d.w.turn:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { d.w.turn <- s }()
	if s == nil {
		if s, err = openSession(d.w.pool); err != nil {
			return err
		}
	}
	if d.w.group != nil {
		d.w.end(s)
	}
	if _, err := s.exec("BEGIN IMMEDIATE"); err != nil {
		return err
	}
	h := s.handle(ctx, nil)
	if err = h.End(work(ctx, Tx{h})); err == nil && keep {
		if _, err = s.exec("COMMIT"); err == nil {
			return nil
		}
	}
	if rollBack(s) != nil { // no step must find the transaction open
		s.discard()
		s = nil
	}
	return err
}
