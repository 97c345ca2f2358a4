package retention

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/objectstore"
	"github.com/waltz-log/waltz/internal/txn"
	"github.com/waltz-log/waltz/metadata"
)

// lookMax is how long a change looks at archives. An archive that takes longer counts as away.
const lookMax = 8 * time.Second

// stores opens archives, and closes them all at the end.
type stores struct {
	open   func(address string) (objectstore.Store, error)
	opened []objectstore.Store
}

func (s *stores) get(address string) (objectstore.Store, error) {
	store, err := s.open(address)
	if err != nil {
		return objectstore.Unavailable(address, err), err
	}
	s.opened = append(s.opened, store)
	return store, nil
}

func (s *stores) close() {
	for _, store := range s.opened {
		if c, ok := store.(interface{ Close() }); ok {
			c.Close()
		}
	}
}

// checkArchive refuses a new archive that can't serve this log. One that is away gets a warning.
func (l Log) checkArchive(ctx context.Context, stores *stores, r metadata.Retention) (warning string, err error) {
	store, err := stores.get(r.Archive)
	if err != nil {
		return "", invalidf("archive: %w", err)
	}
	if dir, isS3, _ := objectstore.Parse(r.Archive); !isS3 {
		if err := checkPlace(dir, l.Dir); err != nil {
			return "", err
		}
	}
	const ofOther = "%s has the backup of another log, with key %s: each log needs its own archive, also a restored one. Choose an empty destination"
	for _, e := range r.Earlier {
		if e.Address == r.Archive && e.ClusterKey != l.Cluster.Key {
			return "", refusef(ofOther, store, e.ClusterKey)
		}
	}
	switch found, err := backup.Open(ctx, store); {
	case errors.Is(err, backup.ErrNoBackup):
	case err != nil:
		return fmt.Sprintf("the archive %s was not checked, and nothing is trimmed until it works: %v", store, err), nil
	case found.ClusterKey != l.Cluster.Key:
		return "", refusef(ofOther, store, found.ClusterKey)
	}
	return "", nil
}

// hasTrimmed reports whether the archives of r are known to have all trimmed transactions. That is
// so if an archive was moved or copied. It reads the catalog, and two records of each partition.
func (l Log) hasTrimmed(ctx context.Context, stores *stores, r metadata.Retention, states []metadata.PartitionState) bool {
	open := func(address, clusterKey string) *archive.Archive {
		store, _ := stores.get(address) // the store repeats the error if it is needed
		return archive.New(store, clusterKey)
	}
	o := archive.ReaderOptions{Current: open(r.Archive, l.Cluster.Key)}
	for _, e := range r.Earlier {
		o.Earlier = append(o.Earlier, archive.Source{Archive: open(e.Address, e.ClusterKey), Cuts: e.Cuts})
	}
	reader := archive.NewReader(o)
	for p, state := range states {
		from := txn.ID(0)
		for _, e := range r.Earlier {
			if p < len(e.Cuts) {
				from = max(from, e.Cuts[p]+1)
			}
		}
		if state.Start > 0 && !hasBelow(ctx, reader, txn.Partition(p), from, state) {
			return false
		}
	}
	return true
}

// hasBelow reports whether a reader has a partition's transactions below its local start. Its
// current archive must have those from the ID from on.
func hasBelow(ctx context.Context, r *archive.Reader, p txn.Partition, from txn.ID, state metadata.PartitionState) bool {
	last := state.Start - 1
	for pack, err := range r.Packs(ctx, p, from) {
		if err != nil || from > last {
			break
		}
		from = pack.Last + 1
	}
	if from <= last {
		return false
	}
	if _, err := r.Read(ctx, p, 0, 0, 1); err != nil {
		return false
	}
	frame, _ := r.Read(ctx, p, last, last, 1)
	for rec := range frame.Trusted() {
		return rec.Stamp == state.StartStamp
	}
	return false
}
