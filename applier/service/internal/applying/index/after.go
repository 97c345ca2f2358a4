package index

import (
	"context"
	"maps"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
)

// After returns a source that has the rows of a table as a decision's own transaction leaves them.
func After(before Source, t *model.Table, changed []model.ChangedRow) Source {
	own := map[string]Written{}
	for i := range changed {
		if r := &changed[i]; r.Of.Table == t {
			own[r.Key] = Written{Row: r.After, Known: true}
		}
	}
	return after{before, own}
}

type after struct {
	Source
	own map[string]Written
}

func (a after) Recent() map[string]Written {
	all := a.Source.Recent()
	if all == nil {
		return maps.Clone(a.own)
	}
	maps.Copy(all, a.own)
	return all
}

func (a after) Rows(ctx context.Context, keys []string) ([]rowtype.Row, error) {
	var others []string
	for _, key := range keys {
		if !a.own[key].Known {
			others = append(others, key)
		}
	}
	found, err := a.Source.Rows(ctx, others)
	if err != nil {
		return nil, err
	}
	rows := make([]rowtype.Row, len(keys))
	for i, key := range keys {
		if w := a.own[key]; w.Known {
			rows[i] = w.Row
			continue
		}
		rows[i] = found[0]
		found = found[1:]
	}
	return rows, nil
}
