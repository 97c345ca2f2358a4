package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/examples/tpcc/spec"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

// small loads 2 warehouses with 400 items, and 12 customers in each district.
func small(t *testing.T, rival bool) *options {
	o := &options{
		log: "file://" + t.TempDir(), db: servers.PostgreSQL(t).NewDatabase(t), rival: rival, preload: true, hints: true,
		warehouses: 2, shrink: 250, terminals: 16, duration: testrun.Size(200*time.Millisecond, time.Second, time.Minute),
	}
	require.NoError(t, o.load(t.Context()))
	return o
}

// transcript returns the answers to one terminal, without their times.
func transcript(t *testing.T, o *options) (all []string) {
	times := regexp.MustCompile(`"\d{4}-\d\d-\d\dT[^"]+"`)
	note := func(out any, err error) {
		if err != nil {
			require.ErrorIs(t, err, spec.ErrUnusedItem)
			out = "rolled back"
		}
		text, err := json.Marshal(out)
		require.NoError(t, err)
		all = append(all, times.ReplaceAllString(string(text), "TIME"))
	}
	terminal := spec.NewTerminal(o.population(), 1, 0)
	require.NoError(t, o.withSystem(t.Context(), func(ctx context.Context, system spec.System) error {
		for round := range 40 {
			order := terminal.NewOrder()
			switch round % 10 {
			case 1:
				order.Lines[3].ItemID = order.Lines[0].ItemID
			case 2:
				order.Lines[3].ItemID = o.population().Items + 1
			}
			note(system.NewOrder(ctx, order))
			note(system.Payment(ctx, terminal.Payment()))
			note(system.OrderStatus(ctx, terminal.OrderStatus()))
			if round%4 == 0 {
				note(system.Delivery(ctx, terminal.Delivery()))
				note(system.StockLevel(ctx, terminal.StockLevel()))
			}
		}
		return nil
	}))
	return all
}

// The comparison is fair only if both sides do the same work, and both stay consistent.
func TestTheServiceAndItsRivalAgree(t *testing.T) {
	testrun.Long(t)
	service := small(t, false)
	rival := small(t, true)
	require.Equal(t, transcript(t, rival), transcript(t, service))
	for _, o := range []*options{service, rival} {
		require.NoError(t, o.run(t.Context()))
		require.NoError(t, o.check(t.Context()))
		require.ErrorContains(t, o.load(t.Context()), "have rows already")
	}
}

func TestEachConditionCanFail(t *testing.T) {
	testrun.Long(t)
	damages := []string{
		`UPDATE warehouses SET ytd = ytd + 1`,
		`UPDATE districts SET next_order_id = next_order_id + 1`,
		`DELETE FROM new_orders WHERE id = 10`,
		`DELETE FROM order_lines WHERE order_id = 1`,
		`UPDATE orders SET carrier_id = 1`,
		`UPDATE orders SET line_count = line_count + 2 * id - 3 WHERE id < 3`,
		`UPDATE order_lines SET delivered_at = NULL WHERE number = 1`,
		`UPDATE history SET warehouse_id = 1`,
		`UPDATE history SET district_id = 1`,
		`UPDATE history SET customer_id = 1`,
		`UPDATE customers SET delivery_count = 1`,
		`UPDATE customers SET ytd_payment = 0`,
	}
	for i, damage := range damages {
		o := small(t, true)
		require.NoError(t, o.withDB(func(db *sql.DB) error {
			_, err := db.ExecContext(t.Context(), damage)
			return err
		}))
		require.ErrorContains(t, o.check(t.Context()), fmt.Sprintf("condition %d fails", i+1))
	}
}
