package local

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/metadata"
)

// SetEphemeral creates or replaces a key that vanishes when the Store is closed.
//
// Deprecated: Use [Store.Announce].
func (s *Store) SetEphemeral(ctx context.Context, key string, value []byte) error {
	for {
		_, version, err := s.Get(ctx, key)
		if errors.Is(err, metadata.ErrNotFound) {
			version = metadata.Absent
		} else if err != nil {
			return err
		}
		if _, err := s.Announce(ctx, key, value, version); !errors.Is(err, metadata.ErrVersion) {
			return err
		}
	}
}
