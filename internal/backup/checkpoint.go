package backup

import (
	"context"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// checkpoint is a position of the chain up to which all records are in packs. It never changes.
type checkpoint struct {
	position
	made txn.Timestamp // by the clock of the backup's process
	// whole says that the packs also have the records up to Begin, so Earlier is no longer needed.
	whole bool
}

func (c *checkpoint) encode() []byte {
	x := c.index()
	x.Made = c.made
	x.Whole = c.whole
	data, _ := finish(begin(nil), x, &c.Manifest)
	return data
}

func readCheckpoint(ctx context.Context, s Store, name string) (*checkpoint, error) {
	o, err := get(ctx, s, name)
	if err != nil {
		return nil, err
	}
	if o.Made == 0 || o.Checkpoints == 0 {
		return nil, damage(s, name, "is not a checkpoint")
	}
	return &checkpoint{named(o), o.Made, o.Whole}, nil
}

// getCheckpoint reads the checkpoint with a number.
func getCheckpoint(ctx context.Context, s Store, n int64) (*checkpoint, error) {
	c, err := readCheckpoint(ctx, s, checkpointName(n))
	if err == nil && c.checkpoints != n+1 {
		return nil, damage(s, checkpointName(n), "has the content of %s", checkpointName(c.checkpoints-1))
	}
	return c, err
}

// getPruned returns the checkpoint below which small objects may have been deleted. It returns nil
// if there is none, or if its copy is damaged: readers then only look for more objects.
func getPruned(ctx context.Context, s Store) (*checkpoint, error) {
	c, err := readCheckpoint(ctx, s, prunedName)
	if asDamage(err) != nil {
		return nil, nil //nolint:nilerr // see above
	}
	return c, err
}

// lastCheckpoint returns the latest sound checkpoint or nil, and the number of checkpoints, which is
// at least known.
func lastCheckpoint(ctx context.Context, s Store, known int64) (last *checkpoint, count int64, err error) {
	for count = known; ; count++ {
		c, err := getCheckpoint(ctx, s, count)
		if isMissing(err) {
			break
		}
		if err == nil {
			last = c
		} else if asDamage(err) == nil {
			return nil, 0, err
		}
	}
	if last == nil {
		last, err = soundCheckpoint(ctx, s, 0, known-1)
	}
	return last, count, err
}

// soundCheckpoint returns the latest checkpoint from low to high that can be read, or nil.
func soundCheckpoint(ctx context.Context, s Store, low, high int64) (*checkpoint, error) {
	for n := high; n >= low; n-- {
		if c, err := getCheckpoint(ctx, s, n); asDamage(err) == nil {
			return c, err
		}
	}
	return nil, nil
}

// searchCheckpoints returns the latest of count checkpoints that is early enough, or nil. It is a
// binary search that skips damage.
func searchCheckpoints(ctx context.Context, s Store, count int64, early func(*checkpoint) bool) (*checkpoint, error) {
	var found *checkpoint
	for low, high := int64(0), count-1; low <= high; {
		middle := (low + high) / 2
		switch c, err := soundCheckpoint(ctx, s, low, middle); {
		case err != nil:
			return nil, err
		case c == nil:
			low = middle + 1
		case early(c):
			found = c
			low = middle + 1
		default:
			high = c.checkpoints - 2
		}
	}
	return found, nil
}
