package service_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// A service must remember that it has peers, because it may have to start while the log's declarations are unreachable.
func TestPeersAreNotedAfterTheMetadataWasBusy(t *testing.T) {
	testrun.Long(t) // the second attempt comes with the next renewal
	onSystems(t, []string{"postgresql"}, 1, func(t *testing.T, s site) {
		require.NoError(t, s.start(followOrders).stop())
		s.sql(`CREATE SEQUENCE attempts`)
		s.sql(`CREATE FUNCTION stall_once() RETURNS trigger LANGUAGE plpgsql AS $$
			BEGIN
				IF nextval('attempts') = 1 THEN PERFORM pg_sleep(5); END IF;
				RETURN NEW;
			END $$`)
		s.sql(`CREATE TRIGGER stall BEFORE UPDATE ON waltz_service_records FOR EACH ROW
			WHEN (NEW.record LIKE '%has_peers%') EXECUTE FUNCTION stall_once()`)

		s.emptied().named("shop").start(onShopOrder)
		follower := s.start(followOrders)

		const noted = `SELECT 1 FROM waltz_service_records WHERE record LIKE '%has_peers%'`
		s.eventually(func() bool { return len(s.sql(noted)) > 0 })
		require.NotContains(t, follower.logged(), "the deploy metadata can't be updated")
	})
}
