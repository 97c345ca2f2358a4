package storage

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/txn"
)

// Trim raises the local start of a replica.
func (s *Storage) Trim(context.Context, session.Trim) error { return errors.ErrUnsupported }

// Suffix returns about the first ID of the newest so many bytes of a replica.
func (s *Storage) Suffix(context.Context, txn.Partition, int64) (txn.ID, error) {
	return txn.None, errors.ErrUnsupported
}
