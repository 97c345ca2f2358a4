package berka

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/examples/ledger/command"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
)

// roundingMinor is how far one row may move the file's balance from the sum of the amounts. The data set has rounded both.
const roundingMinor = 10

// checkBalances compares the amounts of one account's rows with the file's own balances. Rows of one day
// are in no order, so any of them may have the balance at its end. isWhole says that the account has no other postings.
//
// The data set ends in the middle of a month's last day, before the interest of some accounts. So on such a last
// day of a file, a balance may be higher. cutShort reports that.
func checkBalances(rows []row, isWhole bool, lastDay string) (cutShort bool, _ error) {
	days := map[string][]row{}
	for _, r := range rows {
		days[r.day] = append(days[r.day], r)
	}
	var ends []int64 // the balances with which the last day can have ended; none if that is not known
	if isWhole {
		ends = []int64{0}
	}

	var sum, slack int64 // since then
	for _, day := range slices.Sorted(maps.Keys(days)) {
		var stated []int64
		for _, r := range days[day] {
			sum, slack = sum+r.signedMinor, slack+roundingMinor
			if r.balanceMinor != nil {
				stated = append(stated, *r.balanceMinor)
			}
		}
		if len(stated) < len(days[day]) {
			continue
		}

		fitting := slices.DeleteFunc(slices.Clone(stated), func(balance int64) bool {
			return ends != nil && !slices.ContainsFunc(ends, func(end int64) bool { return max(balance-end-sum, end+sum-balance) <= slack })
		})
		if len(fitting) == 0 && day == lastDay && endsMonth(day) && slices.Max(stated) > ends[0]+sum {
			return true, nil
		}
		if r := days[day][0]; len(fitting) == 0 {
			return false, fmt.Errorf("line %d: the amounts give account %d a balance of %s on %s, but the file has %s: correct the rows, or remove the column balance",
				r.line, r.account, command.Amount(ends[0]+sum, ledger.HomeCurrency), day, command.Amount(stated[len(stated)-1], ledger.HomeCurrency))
		}
		ends, sum, slack = fitting, 0, 0
	}
	return false, nil
}

func endsMonth(day string) bool {
	t, _ := time.Parse(time.DateOnly, day) // it has come from a time
	return t.AddDate(0, 0, 1).Day() == 1
}
