package service_test

import (
	"context"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/internal/applying/materialize"
	"github.com/waltz-log/waltz/applier/service/internal/applying/report"
)

// uncorrected is a report as the second compiler has planned it.
type uncorrected struct{ materialize.Query }

func (uncorrected) Open(ctx context.Context, s *report.Site) (report.Keeper, error) {
	return materialize.OpenAs(ctx, s, true)
}

func TestACorrectionOfJSONWaitsForAUserWhoMayFillTheReport(t *testing.T) {
	t.Parallel()
	s := newSite(t, "mariadb", 1).quick()
	now := judge("sizes", "SELECT length(json_array(cents > 0)) AS n FROM bills GROUP BY cents > 0")
	earlier := judged{Report: service.NewReport[struct{ N int64 }](now.name, uncorrected{materialize.Query(now.sql)})}
	s.after(shopWith(earlier), aBill(1, 1))

	u, err := url.Parse(s.address)
	require.NoError(t, err)
	name := strings.TrimPrefix(u.Path, "/")
	s.execAll("GRANT SELECT, INSERT, UPDATE, DELETE ON " + name + ".* TO " + name + "@'127.0.0.1' IDENTIFIED BY 'p'")
	u.User = url.UserPassword(name, "p")
	limited := s.with(func(o *service.Options) { o.Database = mysql.At(u.String()) })
	serves := func(release judged, want string) {
		r := limited.start(shopWith(release)...)
		rows, err := release.Get(t.Context(), r.Service, "")
		require.NoError(t, err)
		require.Equal(t, []struct{ N int64 }{{int64(len(want))}}, rows)
		require.NoError(t, r.stop())
	}

	serves(now, "[1]")
	serves(earlier, "[1]")
	s.execAll("INSERT INTO bills (branch, number, client, cents, total) SELECT 'large', seq, 1, 1, 0 FROM seq_1_to_11000")
	serves(now, "[1]")

	require.NoError(t, service.Migrate(t.Context(), s.Options, shopWith(now)...))
	serves(now, "[true]")
}
