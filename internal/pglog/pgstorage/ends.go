package pgstorage

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/pglog/logdb"
)

// plannedOnce keeps the server from planning a frequent statement for each call, and from passing dead rows.
const plannedOnce = `SELECT set_config('plan_cache_mode', 'force_generic_plan', true), set_config('enable_seqscan', 'off', true),
	set_config('enable_bitmapscan', 'off', true)`

// Ends returns the last stored transaction of some partitions, in one round trip. It may be uncommitted.
//
// owners has a key for each partition. The result has only the partitions whose key is among the rows of the query present.
func Ends(ctx context.Context, db *logdb.DB, owners map[txn.Partition]string, present string) (map[txn.Partition]txn.Point, error) {
	// The function replica_state has the same result, but costs twice as much.
	const query = `SELECT p, greatest(
			(SELECT last_id FROM {schema}.frames WHERE partition = p ORDER BY last_id DESC LIMIT 1),
			(SELECT start_id - 1 FROM {schema}.heads WHERE partition = p ORDER BY revision DESC LIMIT 1), -1),
		coalesce((SELECT stamp FROM {schema}.stamps WHERE partition = p ORDER BY first_id DESC LIMIT 1), 0)
		FROM unnest($1::integer[], $2::text[]) AS asked (p, owner) WHERE owner = ANY (ARRAY(%s)) AND NOT pg_is_in_recovery()`

	var partitions []int32
	var keys []string
	for p, key := range owners {
		partitions = append(partitions, int32(p))
		keys = append(keys, key)
	}

	ends := map[txn.Partition]txn.Point{}
	batch := db.AppendBatch()
	batch.Queue(plannedOnce)
	batch.Queue(db.SQL(fmt.Sprintf(query, present)), partitions, keys).Query(func(rows pgx.Rows) error {
		var p txn.Partition
		var end txn.Point
		_, err := pgx.ForEachRow(rows, []any{(*int32)(&p), (*int64)(&end.ID), (*int64)(&end.Stamp)}, func() error {
			ends[p] = end
			return nil
		})
		return err
	})

	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	if err := db.Pool().SendBatch(ctx, batch); err != nil {
		return nil, fmt.Errorf("read the ends of the log's partitions: %w", err)
	}
	return ends, nil
}
