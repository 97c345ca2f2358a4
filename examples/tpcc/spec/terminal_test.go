package spec

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTerminalsDrawTheSpecifiedShares(t *testing.T) {
	const draws = 20_000
	scale := FullScale(4)
	terminal := NewTerminal(scale, 1, 6)
	var mix [transactions]float64
	var lines, remoteLines, rollbacks, remotePayments, byName float64
	for range draws {
		mix[terminal.Next()]++
		for _, l := range terminal.NewOrder().Lines {
			lines++
			if l.SupplierID != 3 {
				remoteLines++
			}
			if l.ItemID > scale.Items {
				rollbacks++
			}
		}
		payer := terminal.Payment().Customer
		if payer.District.WarehouseID != 3 {
			remotePayments++
		}
		if payer.LastName != "" {
			byName++
		}
	}
	for tx, share := range []float64{0.45, 0.43, 0.04, 0.04, 0.04} {
		require.InEpsilon(t, share, mix[tx]/draws, 0.1, Transaction(tx))
	}
	require.InEpsilon(t, 10, lines/draws, 0.01)
	require.InEpsilon(t, 0.01, remoteLines/lines, 0.1)
	require.InEpsilon(t, 0.01, rollbacks/draws, 0.2)
	require.InEpsilon(t, 0.15, remotePayments/draws, 0.05)
	require.InEpsilon(t, 0.60, byName/draws, 0.02)
}

// The examples are those of clause 4.3.2.3.
func TestLastNames(t *testing.T) {
	require.Equal(t, "PRICALLYOUGHT", LastName(371))
	require.Equal(t, "BARPRESBAR", LastName(40))
}
