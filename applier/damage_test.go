package applier

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/waltz"
)

// escaping is a database in which a statement of a handler ends the SQL transaction.
type escaping struct {
	*memory
	during func()
}

func (d escaping) Apply(ctx context.Context, s *driver.Step[*memoryTx]) error {
	d.during()
	_ = d.memory.Apply(ctx, s) // the mark is in the database
	return ErrImplicitCommit
}

// Run must return ErrImplicitCommit even if its context ends at the same moment.
func TestImplicitCommitWhileRunEnds(t *testing.T) {
	log := script{pieces: []int{1}, all: []waltz.Committed{{ID: 0, Header: single.Header, Data: []byte("good")}}}
	ctx, cancel := context.WithCancel(t.Context())
	a, err := Open(t.Context(), &log, escaping{newMemory(), cancel}, Options{Name: "a"}, handlersOfWorld()...)
	require.NoError(t, err)
	require.ErrorIs(t, a.Run(ctx), ErrImplicitCommit)
	require.NoError(t, a.Close())
}

// The error of a retry must not count as an error of the letter.
func TestImplicitCommitOfARetry(t *testing.T) {
	log, db := script{}, newMemory()
	a, err := Open(t.Context(), &log, escaping{db, func() {}}, Options{Name: "a"}, handlersOfWorld()...)
	require.NoError(t, err)
	row := db.rows[0]
	row.HighWaterMark = 0
	db.rows[0] = row
	db.letters[0] = []Letter{{Committed: waltz.Committed{ID: 0, Header: single.Header, Data: []byte("good")}, State: LetterDead}}
	_, err = a.Retry(t.Context(), 0, 0, 0)
	require.ErrorIs(t, err, ErrImplicitCommit)
	require.NoError(t, a.Close())
}
