package captured

import (
	"context"

	"github.com/waltz-log/waltz/internal/capture"
)

// Origin returns a position of the source from which the version that readers see was made. It names that
// source's system and database. The errors include [ErrNotShown].
func (s *Store) Origin(ctx context.Context) (capture.Position, error) {
	v, err := s.loadShown(ctx)
	if err != nil {
		return capture.Position{}, err
	}
	return v.catalog.Position, nil
}
