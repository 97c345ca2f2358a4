package retention

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/text/shell"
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
	case found.ClusterKey != l.Cluster.Key && l.New:
		return "", refusef("%s has the backup of another log, with key %s. If that log is lost, bring it back with waltz restore --from %s. "+
			"For a new log, choose an empty destination", store, found.ClusterKey, shell.Quote(r.Archive))
	case found.ClusterKey != l.Cluster.Key && slices.ContainsFunc(r.Earlier, func(e metadata.EarlierArchive) bool { return e.ClusterKey == found.ClusterKey }):
		return "", refusef(ofOther+". If this is the new place of an earlier archive, name it with --earlier", store, found.ClusterKey)
	case found.ClusterKey != l.Cluster.Key:
		return "", refusef(ofOther, store, found.ClusterKey)
	}
	return "", nil
}
