package servicediff

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/servicestate/contract"
)

// Record stores in the log's catalog which columns differ, and which agree. began is when the comparison began.
func (r *Report) Record(ctx context.Context, o Options, began time.Time) error {
	copies := [2]contract.Copy{o.Versions[0].Copy(), o.Versions[1].Copy()}

	differs := map[string]bool{}
	complete := true
	for _, t := range r.Tables {
		complete = complete && t.Unsettled == 0
		for _, column := range t.Columns {
			if different := slices.Contains(t.differing, column); different || t.Unsettled == 0 {
				name := t.Name + "." + column
				differs[name] = differs[name] || different // a followed table may have the name of another's locks
			}
		}
	}

	ctx, cancel := o.Limit(ctx)
	defer cancel()
	_, err := contract.Update(ctx, o.Log, func(c *contract.Catalog) error {
		if err := c.Record(copies, differs, began); err != nil {
			return err
		}
		if complete {
			c.RecordComplete(r.discards, began)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("record the result: %w", err)
	}
	r.Recorded = true
	return nil
}
