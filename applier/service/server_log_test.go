package service_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
	"github.com/waltz-log/waltz/internal/sql/grace"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// Instances start together on an empty database, race because each has a reader, and stop.
func TestHealthyInstancesLeaveNoErrorsOnTheServer(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	total := service.NewReport[struct{ N int64 }]("total", reports.Select(`SELECT count(*) AS n FROM wallets`))
	for _, system := range dbtest.Systems() {
		server := map[string]func(testing.TB) *dbtest.Server{"postgresql": servers.PostgreSQL, "mariadb": servers.MariaDB}[system]
		if server == nil {
			continue
		}
		t.Run(system, func(t *testing.T) {
			s := newSite(t, system, 1).version(2)
			complaints := server(t).Complaints(t, s.address)
			var all errgroup.Group
			var instances [3]*running
			for i := range instances {
				all.Go(func() error {
					r, err := s.try(onFunded, total.Event())
					if err != nil {
						return err
					}
					for range 10 {
						err = errors.Join(err, r.tryPut(funded{fmt.Sprint(i), 1}), r.CatchUp(t.Context()))
					}
					instances[i] = r
					return err
				})
			}
			require.NoError(t, all.Wait())
			require.Empty(t, complaints())

			began := time.Now()
			for _, r := range instances {
				all.Go(func() error {
					ctx, hangUp := context.WithCancel(t.Context())
					defer hangUp()
					_ = r.Read(ctx, func(ctx context.Context, v service.View) error {
						rows, err := v.Query(ctx, allWallets)
						if err != nil {
							return err
						}
						hangUp()
						return rows.Close()
					})
					return r.stop()
				})
			}
			require.NoError(t, all.Wait())
			if time.Since(began) < grace.Period { // on a slow machine, statements are rightly interrupted
				require.Empty(t, complaints())
			}
		})
	}
}
