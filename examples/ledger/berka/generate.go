package berka

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/examples/ledger/command"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
)

// GenerateCommand returns "ledger generate".
func GenerateCommand() *cobra.Command {
	var rows int
	var seed uint64
	var dir string
	c := &cobra.Command{
		Use:   "generate",
		Short: "Write random rows to trans.asc, and the balances that they give to expected-balances.csv",
		Example: "  ledger generate --rows 10000 --seed 7 --dir /tmp/bank\n" +
			"  ledger import --log file:///tmp/bank/log --db sqlite:///tmp/bank/view.db --allow-overdraft /tmp/bank/trans.asc",
		Args: command.Arguments(0),
		RunE: func(c *cobra.Command, _ []string) error {
			if rows < 1 || rows > 10_000_000 {
				return command.Usagef("--rows %d: want 1 to 10,000,000", rows)
			}
			trans, expected := generate(rows, seed)
			transFile, expectedFile := filepath.Join(dir, "trans.asc"), filepath.Join(dir, "expected-balances.csv")
			if err := cmp.Or(os.MkdirAll(dir, 0o755), os.WriteFile(transFile, trans, 0o644), os.WriteFile(expectedFile, expected, 0o644)); err != nil {
				return err
			}
			return command.Print(c, map[string]any{"rows": rows, "seed": seed, "trans": transFile, "expected": expectedFile},
				fmt.Sprintf("wrote %s rows to %s, and their balances to %s", command.Count(rows), transFile, expectedFile))
		},
	}
	c.Flags().IntVar(&rows, "rows", 10_000, "number of rows")
	c.Flags().Uint64Var(&seed, "seed", 1, "seed of the random numbers")
	c.Flags().StringVar(&dir, "dir", ".", "folder of the two files")
	command.OutputFlag(c, "table", "json")
	return c
}

// generate returns the two files. As in the real data, a few accounts have many rows, and some go below zero for a while.
func generate(rows int, seed uint64) (trans, expected []byte) {
	random, accounts := rand.New(rand.NewPCG(seed, seed)), max(1, rows/40)
	counts, balances := map[int]int{}, map[int]int64{}
	trans = []byte(`"trans_id";"account_id";"date";"type";"operation";"amount";"balance";"k_symbol";"bank";"account"` + "\n")
	for i, id := range random.Perm(rows) {
		n := random.IntN(accounts)
		if random.IntN(4) == 0 {
			n = random.IntN(accounts/20 + 1)
		}
		account, kind := 3*n+1, []string{"PRIJEM", "PRIJEM", "VYDAJ", "VYDAJ", "VYBER"}[random.IntN(5)]
		amount := 10 * (1 + random.Int64N(200_000))
		if signs[kind] > 0 {
			amount *= 2
		}
		counts[account]++
		balances[account] += signs[kind] * amount

		day := time.Date(1993, time.January, 1+i*455/rows, 0, 0, 0, 0, time.UTC).Format("060102")
		trans = fmt.Appendf(trans, "%d;%d;%s;%q;\"\";%s;%s;\"\";;\n", id+1000, account, day, kind,
			command.Amount(amount, ledger.HomeCurrency), command.Amount(balances[account], ledger.HomeCurrency))
	}

	expected = []byte("account_id,transactions,balance_haler\n")
	for _, account := range slices.Sorted(maps.Keys(counts)) {
		expected = fmt.Appendf(expected, "%d,%d,%d\n", account, counts[account], balances[account])
	}
	return trans, expected
}
