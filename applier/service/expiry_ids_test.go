package service_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// The repeat is declined before its first row, so it can't tell which IDs would have placed it.
func TestRepeatAfterADeadlineGetsTheIDsOfItsGeneration(t *testing.T) {
	testrun.Long(t)
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 4).clocked().expiring()
		r := s.start(onParcelSent)
		s.horizonAt(1)
		r.put()
		deadline := s.log.Now().Add(time.Minute)
		sendAll := func() (all []parcelSlip) {
			for n := range 6 {
				slip, _, err := service.Do(t.Context(), r.Service, service.Request{Key: fmt.Sprint(n)}, func(d *service.Decision) (parcelSlip, error) {
					id := d.NewID()
					_, err := service.PutOnce(d, func(d *service.Decision, p parcelSent) (parcelSent, error) {
						if d.Now().After(deadline) {
							return p, service.Invalid(errors.New("too late"))
						}
						return p, nil
					}, parcelSent{ID: id})
					return parcelSlip{id, d.NewID()}, err
				})
				require.NoError(t, err)
				all = append(all, slip)
			}
			return all
		}
		first := sendAll()
		s.log.Advance(2 * time.Minute)
		require.Equal(t, first, sendAll())
	})
}

// Each partition counts its own generations, so one may reach a number that another has left behind.
func TestExpiredKeyGetsOtherIDsInAPartitionThatLags(t *testing.T) {
	testrun.Long(t)
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 2).clocked().expiring()
		begun := func(generation int64, partitions int) {
			soon(t, "a generation", func() bool { return len(s.logged(horizon.Key(s.Name, generation))) == partitions })
		}
		lend := func(r *running, p waltz.Partition) (id uuid.UUID) {
			r.put()
			_, _, err := service.Do(t.Context(), r.Service, service.Request{Key: "a"}, func(d *service.Decision) (lent, error) {
				rowOf(d, loans, r.keyIn(p))
				id = d.NewID()
				return lent{r.keyIn(p)}, nil
			})
			require.NoError(t, err)
			return id
		}
		early := s.only(0).start(library...)
		begun(1, 1)
		first := lend(early, 0)
		for generation := int64(2); generation <= 4; generation++ {
			s.log.Advance(keptFor / 2)
			begun(generation, 1)
		}
		late := s.emptied().only(1).start(library...)
		begun(1, 2)
		require.NotEqual(t, first, lend(late, 1))
	})
}
