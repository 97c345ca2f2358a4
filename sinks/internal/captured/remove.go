package captured

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// remains returns the versions that nobody needs any more, once the newest one is seeded.
func (s *state) remains() (numbers []int) {
	newest := s.newest()
	if newest == nil || !newest.Seeded {
		return nil
	}
	for _, v := range s.installed {
		if v.Version < newest.Version && !v.Shown {
			numbers = append(numbers, v.Version)
		}
	}
	for _, p := range s.positions {
		if p.Version < newest.Version && !p.Installed {
			numbers = append(numbers, p.Version)
		}
	}
	return numbers
}

// sweep drops the remains.
func (s *Store) sweep(ctx context.Context, st *state) error {
	for _, number := range st.remains() {
		if err := s.registry.Discard(ctx, s.sink, number); err != nil {
			return err
		}
		if err := s.forget(ctx, st, number); err != nil {
			return err
		}
	}
	return s.removeTypes(ctx)
}

// forget removes a version that the registry does not have.
func (s *Store) forget(ctx context.Context, st *state, number int) error {
	p := xslices.Find(st.positions, func(p position) bool { return p.Version == number })
	statements, err := s.forgetList(ctx, number)
	if err != nil {
		return err
	}
	if s.dialect == sqldialect.MySQL && !p.Seeded { // it keeps the tables if a process dies while it creates them
		v, err := s.load(ctx, &position{Version: number})
		switch {
		case err == nil:
			for _, m := range v.Mirrors {
				statements = append(statements, "DROP TABLE IF EXISTS "+s.dialect.Quote(viewstate.SinkTable(m.Name, number)))
			}
		case !errors.Is(err, errChanged) && !errors.Is(err, errStored):
			return err
		}
	}
	for _, table := range []string{s.versions, s.positions} {
		statements = append(statements, fmt.Sprintf("DELETE FROM %s WHERE version = %d", table, number))
	}
	return s.registry.AfterDrop(ctx, s.sink, number, statements)
}

// removeTypes drops the copies of the source's types that no mirror uses.
func (s *Store) removeTypes(ctx context.Context) error {
	if s.dialect != sqldialect.PostgreSQL {
		return nil
	}
	cast := "(SELECT json_agg(definition::json->'objects') FROM " + s.versions + ")" // PostgreSQL does not know what the plans use
	return s.registry.Prepare(ctx, []string{s.target().RemoveUnused(cast)})
}

// DropAll removes everything that the target has of the sink. If it is interrupted, it can be called again.
func (s *Store) DropAll(ctx context.Context) error {
	exists, err := s.exists(ctx)
	if err != nil {
		return err
	}
	if !exists {
		return s.registry.DropAll(ctx, s.sink)
	}
	st, err := s.read(ctx)
	if err != nil && !errors.Is(err, errStored) {
		return err
	}
	if st == nil || len(st.installed) > 0 {
		if err := s.registry.DropAll(ctx, s.sink); err != nil {
			return err
		}
	}
	for i := 0; st != nil && i < len(st.positions); i++ {
		if err := s.forget(ctx, st, st.positions[i].Version); err != nil {
			return err
		}
	}
	if err := s.removeTypes(ctx); err != nil {
		return err
	}
	return s.registry.DropTables(ctx, s.list(0).Table(), s.control, s.versions, s.positions)
}
