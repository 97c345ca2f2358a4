package tables

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/waltz"
)

const (
	isHole  = `error_code = '` + driver.CodeHole + `'`
	notHole = ` AND NOT (` + isHole + `)`

	// The view keys are not JSON. So releases that don't know holes stop at the letter, and never apply it.
	insertHole = `
INSERT INTO waltz_dead_letters (name, version, {partition}, transaction_id, state, header, kind, business_key, view_keys, data, committed_at,
	error_class, error_code, error, instance, failed_at, attempts, reason, changed_by)
VALUES (?, ?, ?, ?, 'dead', 0, '', '', 'a hole, which needs Waltz 0.5.0', ?, ?, 'data', ?, ?, '', {now}, 0, '', ?)`
)

// Cross implements [driver.Letters].
func (t *Tables) Cross(ctx context.Context, r driver.Ref, h waltz.Hole, by string) error {
	data, _ := json.Marshal(h) // numbers can't fail
	text := fmt.Sprintf("the log has lost %s, and the view continues without them", h)
	committed := t.time(time.Unix(0, 0)) // not known
	return t.transaction(ctx, func(x *tx) error {
		n, err := x.exec(`UPDATE waltz_high_water_marks SET epoch = epoch + 1 WHERE high_water_mark < ? AND `+isRow, WithRow(r, int64(h.First))...)
		if err != nil || n == 0 {
			return cmp.Or(err, driver.ErrLost)
		}
		replaced, err := x.exec(`DELETE FROM waltz_dead_letters`+ofPartition+` AND transaction_id BETWEEN ? AND ? AND state <> 'discarded' AND `+isHole,
			r.Name, r.Version, int(r.Partition), int64(h.First), int64(h.Last))
		if err != nil {
			return err
		}
		if _, err := x.exec(insertHole, r.Name, r.Version, int(r.Partition), int64(h.Last), data, committed, driver.CodeHole, text, Fit(by, 100)); err != nil {
			return err
		}
		_, err = x.exec(`UPDATE waltz_high_water_marks SET open_letters = open_letters + ? WHERE `+isRow, WithRow(r, 1-replaced)...)
		return err
	})
}
