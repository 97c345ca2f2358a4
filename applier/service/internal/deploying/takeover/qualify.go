package takeover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/running/lifecycle"
)

// namedMax is how many dead letters a message names.
const namedMax = 10

// Qualify marks the version as one that serves, unless it has dead letters. That comes before the
// fence, so that a takeover which has begun is always completed.
func (s *Steps) Qualify(ctx context.Context) error {
	served, err := s.CountLetters(ctx)
	if err != nil || served {
		return err
	}
	return s.Tables.MarkServed(ctx)
}

// CountLetters returns a lifecycle.Blocked if dead letters keep the version from serving. served says
// that it has some, and that another instance has served before them.
func (s *Steps) CountLetters(ctx context.Context) (served bool, _ error) {
	letters, open, err := s.Tables.OpenLetters(ctx, s.reached, namedMax)
	if err != nil || open == 0 {
		return false, err
	}
	if served, err = s.Tables.Served(ctx); served {
		return true, nil
	}
	return false, cmp.Or(err, s.refuse(letters, open))
}

func (s *Steps) refuse(letters []applier.Letter, open int) error {
	if len(letters) == 0 { // they were applied after they were counted
		return lifecycle.Blocked{Reason: fmt.Errorf("version %d has not served yet, and is applying its last dead letters", s.Fences.program.Version)}
	}

	names := make([]string, len(letters))
	for i, l := range letters {
		names[i] = fmt.Sprintf("transaction %d of partition %d", l.ID, l.Partition)
		if l.Kind != "" {
			names[i] += fmt.Sprintf(" (%s)", l.Kind)
		}
	}
	text := fmt.Sprintf("version %d has not served yet, and its tables lack %d transactions of the log, because it can't apply %s: "+
		"waltz dead list shows why; if a corrected function refuses them, keep the old one for them with service.Before; if they are another service's, see service.Follow; otherwise retry or discard them",
		s.Fences.program.Version, open, strings.Join(names, ", "))

	if text != s.reported {
		s.reported = text
		s.Logger.Error(text)
	}
	return lifecycle.Blocked{Reason: errors.New(text)}
}
