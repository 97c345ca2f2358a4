package pglog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/pglog/pgstorage"
	"github.com/waltz-log/waltz/metadata"
)

// locksMaxKey has the last locks-max that an instance has named, in decimal. Any process may come to own a partition, so
// those whose address names no limit must accept the same transactions.
const locksMaxKey = "locks-max"

// loadOrCreate returns the log's identity. If several processes create the log at once, one succeeds, and the others
// find its log.
func (l *Log) loadOrCreate(ctx context.Context) (c metadata.Cluster, created bool, err error) {
	pauses := retry.Backoff{Min: 20 * time.Millisecond, Max: 2 * time.Second, Jitter: 0.9}
	var failed error
	for {
		c, err = metadata.LoadCluster(ctx, l.metadata)
		if !errors.Is(err, metadata.ErrNotFound) {
			return c, false, err
		}
		if err := metadata.CheckNotRestoring(ctx, l.metadata); err != nil {
			return c, false, err
		}
		if l.options.Existing {
			return c, false, &NoLogError{Address: l.db.Address(), Schema: l.db.Schema()}
		}
		if failed != nil && !errors.Is(failed, metadata.ErrVersion) && !errors.Is(failed, metadata.ErrUnknown) {
			return c, false, failed
		}
		c = metadata.NewCluster("waltz", cmp.Or(l.parameters.partitions, 1))
		planned := retention.Log{Cluster: c, Open: l.options.Server.OpenArchive}
		if failed = planned.CheckNew(ctx, l.parameters.archive.Request); failed != nil {
			continue // another process may have created the log, and begun its archive
		}
		failed = metadata.Create(ctx, l.metadata, c, []string{pgstorage.Name})
		if failed == nil {
			l.options.Logger.Info("created a log", "database", l.db.Address(), "schema", l.db.Schema(), "partitions", c.Partitions)
			return c, true, nil
		}
		if pauses.Wait(ctx) != nil {
			return c, false, failed
		}
	}
}

// storeLocksMax records the limit that the address names.
func (l *Log) storeLocksMax(ctx context.Context) error {
	stored, version, err := l.storedLocksMax(ctx)
	if err != nil || l.parameters.locksMax == 0 || l.parameters.locksMax == stored {
		return err
	}
	_, err = l.metadata.Set(ctx, locksMaxKey, []byte(strconv.Itoa(l.parameters.locksMax)), version)
	if errors.Is(err, metadata.ErrVersion) {
		return nil // an instance that starts at the same time has stored its own
	}
	return err
}

func (l *Log) storedLocksMax(ctx context.Context) (int, metadata.Version, error) {
	value, version, err := l.metadata.Get(ctx, locksMaxKey)
	if errors.Is(err, metadata.ErrNotFound) {
		return 0, metadata.Absent, nil
	}
	if err != nil {
		return 0, version, err
	}
	n, err := strconv.Atoi(string(value))
	if err != nil {
		return 0, version, fmt.Errorf("metadata key %s: %w", locksMaxKey, err)
	}
	return n, version, nil
}
