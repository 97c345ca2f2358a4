package service_test

import (
	"context"
	"net"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/test/e2e/cluster"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

// The owner of partition 0 answers the questions about the whole log, such as for its retention.
func TestOpenDoesNotWaitForTheOwnerOfPartition0(t *testing.T) {
	testrun.Long(t)
	for _, discards := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := cluster.New(t, cluster.Options{Storages: 1, Partitions: 2, Storage: cluster.Small})
			if discards {
				_, err := metadata.SaveRetention(t.Context(), c.Meta, metadata.Retention{Age: week, Discard: true}, metadata.Absent)
				require.NoError(t, err)
			}
			team := c.Team("a", "b")
			soon(t, "two owners", func() bool {
				owners := team.Assignment().Partitions
				return len(owners) == 2 && owners[0].Server != owners[1].Server
			})
			owners := team.Assignment().Partitions
			away := team.Link("service", owners[0].Server)
			away.Cut()
			dial := func(ctx context.Context, address string) (net.Conn, error) {
				return team.Link("service", strings.TrimSuffix(address, ":1")).Dial(ctx, address)
			}
			scheme := waltz.Scheme{Name: "test", Open: func(context.Context, *url.URL) (waltz.Transport, error) {
				return waltz.Transport{Addresses: []string{owners[1].Server + ":1"}, Dial: dial}, nil
			}}
			time.Sleep(time.Second) // until both servers know the owners

			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			s, err := service.Open(ctx, service.Options{Name: "shop", Log: "test://", Schemes: []waltz.Scheme{scheme}, Database: file(t)}, library...)
			require.NoError(t, err)
			away.Mend()
			if err := s.Run(ctx); discards {
				require.ErrorContains(t, err, "a retention and no archive")
			} else {
				require.NoError(t, err)
			}
		})
	}
}
