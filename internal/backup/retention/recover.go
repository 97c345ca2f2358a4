package retention

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/text/shell"
	"github.com/waltz-log/waltz/metadata"
)

// Latest returns the latest of the settings that replicas keep. It returns false if all are empty.
func Latest(settings [][]byte) (latest metadata.Retention, found bool, err error) {
	for _, setting := range settings {
		if len(setting) == 0 {
			continue
		}
		var r metadata.Retention
		if err := json.Unmarshal(setting, &r); err != nil {
			return latest, false, fmt.Errorf("decode the retention that a storage keeps: %w", err)
		}
		if !found || r.Revision > latest.Revision {
			latest = r
			found = true
		}
	}
	return latest, found, nil
}

// Recover stores the latest of the settings that replicas keep, if the metadata has none or an
// older one. It reports whether it did.
func Recover(ctx context.Context, m metadata.Store, settings [][]byte) (recovered bool, err error) {
	latest, found, err := Latest(settings)
	if err != nil || !found {
		return false, err
	}
	// Replicas get a setting only after the format was raised.
	if err := metadata.RaiseFormat(ctx, m); err != nil {
		return false, err
	}
	stored, version, err := metadata.LoadRetention(ctx, m)
	if err != nil || version != metadata.Absent && stored.Revision >= latest.Revision {
		return false, err
	}
	if _, err := metadata.SaveRetention(ctx, m, latest, version); err != nil {
		return false, fmt.Errorf("store the retention that the storages keep: %w", err)
	}
	return true, nil
}

// CheckEnd returns an [ErrRefused] if a partition must not continue with the log of a replica,
// because that log ends below the local start. New transactions would get the IDs of archived ones.
func CheckEnd(r metadata.Retention, p txn.Partition, state metadata.PartitionState, kept session.Promise) error {
	if r.Discard || state.ReachesStart(kept) {
		return nil
	}
	from := "ARCHIVE"
	switch {
	case r.Archive != "":
		from = r.Archive
	case len(r.Earlier) > 0:
		from = r.Earlier[len(r.Earlier)-1].Address
	}
	return refusef("what is left of partition %d does not reach its local start, %d, so the archive has more of the log: make a new log from it with waltz restore --from %s",
		p, state.Start, shell.Quote(from))
}

// EndAt notes that a partition continues after the transaction last, and has lost later ones. The
// earlier archives are no longer read beyond it. Call it before the partition opens.
func EndAt(ctx context.Context, m metadata.Store, p txn.Partition, last txn.ID) error {
	for {
		r, version, err := metadata.LoadRetention(ctx, m)
		if err != nil {
			return err
		}
		beyond := func(e metadata.EarlierArchive) bool { return int(p) < len(e.Cuts) && e.Cuts[p] > last }
		if !slices.ContainsFunc(r.Earlier, beyond) {
			return nil
		}
		for _, e := range r.Earlier {
			if beyond(e) {
				e.Cuts[p] = last
			}
		}
		r.Revision = nextRevision(r)
		if _, err = metadata.SaveRetention(ctx, m, r, version); !errors.Is(err, metadata.ErrVersion) {
			return err
		}
	}
}
