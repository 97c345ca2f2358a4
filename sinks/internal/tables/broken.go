package tables

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Broken returns why materialized views of a layout are broken, by their names.
func (l Layout) Broken(ctx context.Context, tx *sql.Tx) (map[string]upkeep.Failure, error) {
	return l.broken(ctx, sqltable.Standard(tx))
}

func (l Layout) broken(ctx context.Context, c sqltable.Conn) (map[string]upkeep.Failure, error) {
	plan := l.plan()
	if plan == nil {
		return nil, nil
	}
	_, broken, err := l.storedState(ctx, c)
	byName := map[string]upkeep.Failure{}
	for _, v := range plan.Views {
		if failure, is := broken[plan.Result(v.Name)]; is {
			byName[v.Name] = failure
		}
	}
	return byName, err
}

// BrokenError means that a materialized view is broken.
type BrokenError struct {
	View, Reason string
}

func (e *BrokenError) Error() string {
	return fmt.Sprintf("the materialized view %s is broken (%s): correct its data or its SQL", e.View, e.Reason)
}

// unbroken returns a [*BrokenError] if a materialized view of a layout is broken.
func (l Layout) unbroken(ctx context.Context, c sqltable.Conn) error {
	broken, err := l.broken(ctx, c)
	if err != nil || len(broken) == 0 {
		return err
	}
	name := slices.Min(slices.Collect(maps.Keys(broken)))
	return &BrokenError{View: name, Reason: broken[name].Reason}
}
