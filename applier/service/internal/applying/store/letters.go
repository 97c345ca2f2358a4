package store

import (
	"context"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// lettersPage is how many letters of a partition OpenLetters looks at.
const lettersPage = 100

// OpenLetters returns up to limit dead letters, and how many transactions the tables lack. These
// include the ones that only wait behind a dead letter. It counts them in a snapshot that has
// reached ends, which has a transaction for each partition.
func (s *Store) OpenLetters(ctx context.Context, ends []waltz.ID, limit int) (dead []applier.Letter, open int, _ error) {
	var states []txcontext.State
	err := s.snapshotAtAll(ctx, ends, func(_ context.Context, _ model.View, all []txcontext.State) error {
		states = all
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	for p, at := range states {
		open += at.Open
		if at.Open == 0 || len(dead) == limit {
			continue
		}
		page, err := s.Letters(ctx, waltz.Partition(p), applier.LetterQuery{Limit: lettersPage})
		if err != nil {
			return nil, 0, err
		}
		for i, l := range page {
			if len(dead) < limit && (i == 0 || l.State != applier.LetterHeld) {
				l.Partition = waltz.Partition(p)
				dead = append(dead, l)
			}
		}
	}
	return dead, open, nil
}
