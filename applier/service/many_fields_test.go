package service_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/waltz"
)

func TestALateFieldIsRefusedAfterManyIgnoredOnes(t *testing.T) {
	t.Parallel()
	for _, ignored := range []int{150, 2300} { // the second is more than the deploy metadata takes
		t.Run(fmt.Sprint(ignored), func(t *testing.T) {
			s := onSQLite(t, 1)
			var fields strings.Builder
			for i := range ignored {
				fmt.Fprintf(&fields, `"k%d":1,`, i)
			}
			s.raw(0, "funded", `{"Wallet":"a","Amount":100,`+fields.String()+`"Fee":10}`, waltz.LockName("wallets").Text("a"))
			s.after([]service.Event{onFunded.Ignoring("*")}, funded{"a", 1})
			require.Equal(t, []string{"101"}, s.sql(`SELECT balance FROM wallets`))

			s.refuses(`the field Fee of the kind "funded" is new to these tables`, onFundedWithFee.Ignoring("*"))
		})
	}
}
