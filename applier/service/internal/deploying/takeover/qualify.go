package takeover

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/applier"
)

// unservedError says that a version which has not served yet has dead letters.
type unservedError struct{ text string }

func (e *unservedError) Error() string { return e.text }

// namedMax is how many dead letters a message names.
const namedMax = 10

// qualify marks the version as one that serves, unless it has dead letters. That comes before the
// fence, so that a takeover which has begun is always completed.
func (c *Controller) qualify(ctx context.Context) error {
	if !c.building.Load() {
		return nil
	}
	served, err := c.checkLetters(ctx)
	if err == nil && !served {
		err = c.Tables.MarkServed(ctx)
	}
	if err == nil {
		c.building.Store(false)
		c.Fences.notify()
	}
	return err
}

// checkLetters returns an *unservedError if dead letters keep the version from serving. served says
// that it has some, and that another instance has served before them.
func (c *Controller) checkLetters(ctx context.Context) (served bool, _ error) {
	letters, open, err := c.Tables.OpenLetters(ctx, *c.reached.Load(), namedMax)
	if err != nil || open == 0 {
		return false, err
	}
	if served, err = c.Tables.Served(ctx); served {
		return true, nil
	}
	return false, cmp.Or(err, c.refuse(letters, open))
}

func (c *Controller) refuse(letters []applier.Letter, open int) error {
	if len(letters) == 0 { // they were applied after they were counted
		return &unservedError{fmt.Sprintf("version %d has not served yet, and is applying its last dead letters", c.Fences.program.Version)}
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
		c.Fences.program.Version, open, strings.Join(names, ", "))
	c.mu.Lock()
	defer c.mu.Unlock()
	if text != c.reported {
		c.reported = text
		c.Logger.Error(text)
	}
	return &unservedError{text}
}
