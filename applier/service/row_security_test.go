package service_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/sqldb"
)

func TestAHiddenRowIsNotTakenForAMissingOne(t *testing.T) {
	t.Parallel()
	onSystems(t, []string{"postgresql"}, 1, func(t *testing.T, s site) {
		s.after([]service.Event{onSale, onFunded}, sale{"A1", 1})
		user := s.limited()
		instances := []*running{user.start(onSale, onFunded), user.withoutMemory().start(onSale, onFunded)}
		for _, r := range instances {
			r.put(funded{"a", 1})
			_, err := sales.Get(t.Context(), r.Service, "Z9") // prepares the statements
			require.ErrorIs(t, err, service.ErrNotFound)
		}

		// These reads take their snapshots before the change commits.
		owner, err := sqldb.Open(s.address)
		require.NoError(t, err)
		defer owner.Close()
		change, err := owner.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = change.ExecContext(t.Context(), "ALTER TABLE sales ENABLE ROW LEVEL SECURITY")
		require.NoError(t, err)
		results := make(chan error, len(instances))
		for _, r := range instances {
			go func() { results <- r.tryPut(sale{"A1", 2}) }()
		}
		s.eventually(func() bool {
			return len(s.sql("SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'relation'")) >= len(instances)
		})
		require.NoError(t, change.Commit())

		for _, r := range instances {
			err := <-results
			require.ErrorContains(t, err, "row-level security")
			require.Equal(t, service.CodeUnavailable, r.CodeOf(err))
			require.ErrorContains(t, r.scan("SELECT count(*) FROM sales", nil, new(int)), "row-level security")
			r.put(funded{"a", 1})
		}
		user.planAndStartRefuse("row security may hide rows of the table sales", onSale, onFunded)
		_, err = service.Verify(t.Context(), user.Options, onSale, onFunded)
		require.ErrorContains(t, err, "row security may hide")

		// The applier waits for the policy, and one for each command that is in use is enough.
		s.raw(0, "sold", `{"Seat":"B1","Customer":3}`, seatLock("B1"))
		s.eventually(func() bool { return instances[0].Status()[0].NeedsSomebody() })
		s.execAll("CREATE POLICY adds ON sales FOR INSERT WITH CHECK (true)", "CREATE POLICY reads ON sales FOR SELECT USING (true)")
		for _, r := range append(instances, user.start(onSale, onFunded)) {
			require.ErrorContains(t, r.tryPut(sale{"A1", 2}), "exists already")
			require.Equal(t, []string{"A1|1", "B1|3"}, r.rows(2, allSales))
		}
	})
}

func TestPoliciesThatHideNothingKeepWorking(t *testing.T) {
	t.Parallel()
	onSystems(t, []string{"postgresql"}, 1, func(t *testing.T, s site) {
		s = s.tables("CREATE TABLE mine (n int)")
		s.after([]service.Event{onSale}, sale{"A1", 1})
		r := s.limited().withoutMemory().start(onSale)
		r.sellSeat("A2")
		user := r.rows(1, "SELECT current_user::text")[0]
		s.execAll("ALTER TABLE sales ENABLE ROW LEVEL SECURITY", "ALTER TABLE mine ENABLE ROW LEVEL SECURITY")

		for policies, works := range map[string]bool{
			"USING (current_user = '{user}' OR customer = (SELECT 7))":            true,
			"USING (customer IS NULL OR current_user IN ('other', '{user}'))":     true,
			"USING (customer IS NULL AND (seat = '' OR current_user = '{user}'))": false,
			"USING (true)":                                              true,
			"USING (current_user LIKE 'limited%')":                      true,
			"USING (customer = 7 OR current_user LIKE 'limited%')":      true,
			"USING (true); USING (seat = current_setting('app.unset'))": true,
			"USING (true); AS RESTRICTIVE TO pg_monitor USING (false)":  true,
			"USING (true); AS RESTRICTIVE USING (customer = 7)":         false,
			"TO pg_monitor USING (true)":                                false,
			"FOR UPDATE USING (true)":                                   false,
			"USING (current_user = 'other')":                            false,
			"USING (customer IS NULL)":                                  false,
			"USING (concat(seat) = '')":                                 false,
		} {
			s.execAll("DROP POLICY IF EXISTS p0 ON sales", "DROP POLICY IF EXISTS p1 ON sales")
			for i, policy := range strings.Split(policies, ";") {
				s.execAll(fmt.Sprintf("CREATE POLICY p%d ON sales %s", i, strings.ReplaceAll(policy, "{user}", user)))
			}

			_, err := sales.Get(t.Context(), r.Service, "A1")

			if works {
				require.NoError(t, err, policies)
			} else {
				require.ErrorContains(t, err, "row-level security", policies)
			}
		}

		// A snapshot still sees the policy that was dropped after it began.
		s.execAll("DROP POLICY p0 ON sales", "DROP POLICY IF EXISTS p1 ON sales", "CREATE POLICY p0 ON sales USING (true)")
		err := r.Read(t.Context(), func(ctx context.Context, v service.View) error {
			s.execAll("DROP POLICY p0 ON sales")
			return v.QueryRow(ctx, "SELECT count(*) FROM sales").Scan(new(int))
		})
		require.ErrorContains(t, err, "row-level security")

		require.ErrorContains(t, r.scan("SELECT count(*) FROM mine", nil, new(int)), "row-level security")
		s.execAll("CREATE POLICY tenants ON mine USING (n = 7)")
		require.NoError(t, r.scan("SELECT count(*) FROM mine", nil, new(int)), "own SQL may rely on a policy")

		s.execAll("ALTER TABLE waltz_keys ENABLE ROW LEVEL SECURITY")
		_, err = r.Decide(t.Context(), "key", func(*service.Decision) error { return errNo })
		require.ErrorContains(t, err, "row-level security")
	})
}
