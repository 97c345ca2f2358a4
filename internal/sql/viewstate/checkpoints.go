package viewstate

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Checkpoint says that up to a mark, only some kinds have taken locks in a partition. That is a fact about the log, so
// it outlives the version of the sink that has stored it.
type Checkpoint struct {
	LogID         string       `json:"log_id"`
	HighWaterMark txn.ID       `json:"high_water_mark"`
	Stamp         int64        `json:"stamp"`
	Kinds         []txn.Header `json:"kinds"`

	// Skipped has those of Kinds that the sink's Version has neither applied nor ignored.
	Skipped []SkippedKind `json:"skipped,omitempty"`
	Version int           `json:"version,omitempty"`
}

// SkippedKind is the first transaction with locks, in its partition, of a kind that a sink does not cover.
type SkippedKind struct {
	Kind      string        `json:"kind"` // its name, or else its header; a sink file takes both
	Header    txn.Header    `json:"header"`
	Partition txn.Partition `json:"partition"`
	ID        txn.ID        `json:"id"`
	Time      time.Time     `json:"time"`
}

// CheckpointsTable returns the name of the table with a sink's checkpoints, as JSON by partition. The table
// is created with its first row, and may be dropped at any time.
func CheckpointsTable(sink string) string {
	hash := sha256.Sum256([]byte(sink))
	return fmt.Sprintf("waltz_checkpoints_%x", hash[:5])
}

// Checkpoints reads and writes the checkpoints of a sink.
type Checkpoints struct {
	store Store
	table string
}

// Checkpoints returns the checkpoints of a sink.
func (s Store) Checkpoints(sink string) Checkpoints { return Checkpoints{s, CheckpointsTable(sink)} }

func (c Checkpoints) exist(ctx context.Context) (bool, error) {
	return sqlcatalog.On(c.store.conn, c.store.dialect).Exists(ctx, c.table)
}

// Load returns the checkpoint of a partition, or nil.
func (c Checkpoints) Load(ctx context.Context, p txn.Partition) (found *Checkpoint, _ error) {
	if exist, err := c.exist(ctx); !exist {
		return nil, err
	}
	text := "null"
	if err := c.store.each(ctx, c.table, "SELECT state FROM "+c.table+" WHERE {partition} = ?", []any{int64(p)}, []any{&text}, nil); err != nil {
		return nil, err
	}
	err := json.Unmarshal([]byte(text), &found)
	return found, err
}

// Save replaces the checkpoint of a partition. Unless mayCreate is set, a missing table is an error that has its SQL.
func (c Checkpoints) Save(ctx context.Context, p txn.Partition, checkpoint Checkpoint, mayCreate bool) error {
	if err := c.prepare(ctx, mayCreate); err != nil {
		return err
	}
	text, _ := json.Marshal(checkpoint) // it consists of strings and numbers
	upsert := fmt.Sprintf("INSERT INTO %s ({partition}, state) VALUES (?, ?) %s state = ?", c.table, c.store.orUpdate("{partition}"))
	return c.store.exec(ctx, c.table, upsert, int64(p), string(text), string(text))
}

func (c Checkpoints) prepare(ctx context.Context, mayCreate bool) error {
	if exist, err := c.exist(ctx); err != nil || exist {
		return err
	}
	create := "CREATE TABLE IF NOT EXISTS " + c.table + " ({partition} int PRIMARY KEY, state text NOT NULL)"
	if c.store.dialect == sqldialect.MySQL {
		create += c.store.dialect.TableOptions()
	}
	if !mayCreate {
		return fmt.Errorf("the sink has tables: external, so add this table to your migrations: %s", c.store.write(create))
	}
	if err := sqlcatalog.On(c.store.conn, c.store.dialect).Create(ctx, c.store.write(create)); err != nil {
		return fmt.Errorf("create %s: %w", c.table, err)
	}
	return nil
}
