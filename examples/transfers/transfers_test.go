package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

func TestTransferArrivesOrComesBack(t *testing.T) {
	box := service.NewSandbox(events...)
	good, stray := Debited{From: 1, To: 2, Amount: 30}, Debited{From: 1, To: 3, Amount: 50}
	require.NoError(t, box.Given(Opened{1, 100}, Opened{2, 0}, good, stray))

	followed, err := box.Advance(0)
	require.NoError(t, err)
	require.Equal(t, []any{Credited(good), Bounced(stray), Refunded(stray)}, followed)
	payer, _ := accounts.In(box, 1)
	payee, _ := accounts.In(box, 2)
	require.Equal(t, []account{{70}, {30}}, []account{payer, payee})
}
