package archiver

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/waltz"
)

// Settings are what the address of a log says about its retention.
type Settings struct {
	retention.Request
	PruneAfter    time.Duration // as in [Options]
	KeysElsewhere bool          // as in Options.Keys
}

// Take reads the parameters retention, archive, prune-after and keys-db, and removes them from the query.
func (s *Settings) Take(query url.Values) error {
	for name, field := range map[string]*string{"retention": &s.Limit, "archive": &s.Archive} {
		if !query.Has(name) {
			continue
		}
		if *field = query.Get(name); len(query[name]) > 1 || *field == "" {
			return fmt.Errorf("%w: parameter %s: want one value", waltz.ErrAddress, name)
		}
		query.Del(name)
	}
	if _, err := s.Resolve(); err != nil {
		return fmt.Errorf("%w: %w", waltz.ErrAddress, err)
	}
	if values := query["prune-after"]; values != nil {
		after, err := time.ParseDuration(values[0])
		if len(values) > 1 || err != nil || after < 0 {
			return fmt.Errorf("%w: parameter prune-after: want a time such as 24h, or 0 for never", waltz.ErrAddress)
		}
		s.PruneAfter = cmp.Or(after, -1)
		query.Del("prune-after")
	}
	if s.KeysElsewhere = query.Has("keys-db"); s.KeysElsewhere && query.Get("keys-db") != "none" {
		return fmt.Errorf("%w: parameter keys-db: want none, or remove it and set WALTZ_KEYS_DB", waltz.ErrAddress)
	}
	query.Del("keys-db")
	return nil
}

// OpenFolder opens an archive in a program that does not link S3.
func OpenFolder(address string) (objectstore.Store, error) {
	if strings.HasPrefix(address, "s3:") {
		return nil, errors.New("this program does not link S3: set Options.Server.OpenArchive to Open of package embedded/s3archive")
	}
	return objectstore.Open(address)
}
