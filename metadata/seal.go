package metadata

import (
	"context"
	"errors"
)

// sealMarker is the name of a key below [StoragesKey] that exists while the log is sealed. Like
// [retentionMarker], it keeps servers of earlier releases from opening a partition.
const sealMarker = "this-log-is-sealed.it-may-have-moved.upgrade-waltz-to-read-or-unseal-it"

// Sealed reports whether the log is sealed.
func Sealed(ctx context.Context, s Store) (bool, error) {
	sealed, _, err := loadOr(ctx, s, StorageKey(sealMarker), false)
	return sealed, err
}

// SaveSealed stores or removes the seal. That affects only store sessions that open afterwards, so
// seal a running log with its client.
func SaveSealed(ctx context.Context, s Store, sealed bool) error {
	key := StorageKey(sealMarker)
	if sealed {
		_, err := save(ctx, s, key, true, Absent)
		if errors.Is(err, ErrVersion) {
			return nil
		}
		return err
	}
	was, version, err := loadOr(ctx, s, key, false)
	if err != nil || !was {
		return err
	}
	return s.Delete(ctx, key, version)
}
