package viewstate

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
)

// CheckpointsTable returns the name of the table in which earlier releases of Waltz store what they have found out
// about the skipped kinds of a sink, as JSON by partition. It may be dropped at any time.
func CheckpointsTable(sink string) string {
	hash := sha256.Sum256([]byte(sink))
	return fmt.Sprintf("waltz_checkpoints_%x", hash[:5])
}

// checkpointKinds returns the skipped kinds in the checkpoints of a version. The log may have discarded their transactions.
func (s Store) checkpointKinds(ctx context.Context, v View, logID string) ([]SkippedKind, error) {
	table := CheckpointsTable(v.Name)
	return ifReadable(ctx, sqlcatalog.On(s.conn, s.dialect), table, func(ctx context.Context) (all []SkippedKind, _ error) {
		var text string
		err := s.each(ctx, table, "SELECT state FROM "+table, nil, []any{&text}, func() {
			var c struct {
				LogID   string        `json:"log_id"`
				Version int           `json:"version"`
				Skipped []SkippedKind `json:"skipped"`
			}
			if json.Unmarshal([]byte(text), &c) == nil && c.Version == v.Version && c.LogID == logID {
				all = append(all, c.Skipped...)
			}
		})
		return all, err
	})
}
