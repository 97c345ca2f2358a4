package service_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

// A decision lists several groups, and each execution meets new members of all of them. On one
// instance, the second execution has their turns. Only the writers of that execution wait.
func TestAReaderOfBusyGroupsDoesNotStarve(t *testing.T) {
	withRival(t, []service.Event{onShelved, onFunded}, func(t *testing.T, own *running, other *rival) {
		shelves := []string{"a", "b", "c", "d"}
		var books int64
		strike := func() {
			for _, shelf := range shelves {
				books++
				other.strike(oneBook(books, "put", book{Shelf: shelf}))
			}
		}
		strike()
		executions := 0
		require.NoError(t, own.do(func(d *service.Decision) error {
			executions++
			var count int32
			for _, shelf := range shelves {
				page, err := onShelf.List(d, shelf, service.Range[bookKey]{})
				if err != nil {
					return err
				}
				count += int32(len(page.Entries))
			}
			strike()
			return d.Put(funded{"count", count})
		}))
		if other.on == own {
			require.Equal(t, 2, executions)
		}
		require.LessOrEqual(t, executions, executionsMax)
		require.NoError(t, other.running.Wait())
		want := []string{fmt.Sprint("count|", int(books)-len(shelves))}
		require.Equal(t, want, own.rows(2, `SELECT id, balance FROM wallets WHERE id = 'count'`))
	})
}
