// Package demo runs a bank in one process, and then audits it.
package demo

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/examples/ledger/audit"
	"github.com/waltz-log/waltz/examples/ledger/command"
	"github.com/waltz-log/waltz/examples/ledger/service"
)

// Command returns "ledger demo".
func Command() *cobra.Command {
	var flags command.Flags
	var dir string
	var seed uint64
	var transfers int
	c := &cobra.Command{
		Use:   "demo",
		Short: "Run 20,000 transfers, a hold and a reversal, and audit them",
		Long: `Open 1,000 accounts, and let 64 clients make 20,000 transfers between them. Then let two
callers race for a hold and for a reversal, and check the log and the tables. Both are in a
new folder, unless you name others. A second run adds to them.`,
		Example: "  ledger demo\n  ledger demo --dir /tmp/bank --seed 7 --output json",
		Args:    command.Arguments(0),
		RunE: func(c *cobra.Command, _ []string) (err error) {
			if transfers < 1 {
				return command.Usagef("--transfers %d: want at least 1", transfers)
			}
			if dir, err = filepath.Abs(cmp.Or(dir, filepath.Join(os.TempDir(), fmt.Sprint("ledger-demo-", rand.Uint32())))); err != nil {
				return err
			}
			w := &workload{transfers: transfers, random: rand.New(rand.NewPCG(seed, 0)), stderr: c.ErrOrStderr(), latencies: command.NewLatencies()}
			return play(c, w, flags, dir)
		},
	}
	flags.AddLog(c)
	c.Flags().StringVar(&dir, "dir", "", "folder of the log and the tables (default: a new temporary folder)")
	c.Flags().Uint64Var(&seed, "seed", 1, "seed of the random numbers")
	c.Flags().IntVar(&transfers, "transfers", 20_000, "number of transfers")
	command.OutputFlag(c, "table", "json")
	return c
}

func play(c *cobra.Command, w *workload, flags command.Flags, dir string) error {
	inFolder := flags.Log == "" && flags.DB == ""
	if flags.Log == "" {
		flags.Log, flags.Partitions = "file://"+filepath.Join(dir, "log"), 4
	}
	flags.DB = cmp.Or(flags.DB, "sqlite://"+filepath.Join(dir, "view.db"))
	o, err := flags.Options(c)
	if err != nil {
		return err
	}
	o.Runner.Hooks = w.hooks()
	if w.Service, err = service.Open(c.Context(), o); err != nil {
		return err
	}

	var story []string
	var report *audit.Report
	err = w.While(c.Context(), func(ctx context.Context) (err error) {
		if err := w.run(ctx); err != nil {
			return err
		}
		if story, err = w.payByCard(ctx); err != nil {
			return err
		}
		report, err = w.audit(ctx, o.Database)
		return err
	})
	if err != nil {
		return err
	}

	if err := cmp.Or(w.print(c, report, story), report.Err()); err != nil || command.Output(c) == "json" {
		return err
	}
	fmt.Fprint(c.OutOrStdout(), "\nThe audit has read the whole log: no money was made or lost, no account was overdrawn,\nand the tables have exactly what the log says.\n")
	if inFolder { // other addresses may have passwords
		suggest(c.OutOrStdout(), flags, dir, int64(w.base))
	}
	return nil
}

func (w *workload) audit(ctx context.Context, d service.Database) (*audit.Report, error) {
	if err := w.CatchUp(ctx); err != nil {
		return nil, err
	}
	db, err := d.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer db.Close()
	return audit.Run(ctx, w.Log, db, d.Dialect)
}

func (w *workload) print(c *cobra.Command, report *audit.Report, story []string) error {
	committed, rate := int(w.committed.Load()), float64(w.transfers)/w.took.Seconds()
	result := map[string]any{
		"accounts": accounts, "transfers": w.transfers, "committed": committed, "declined": w.transfers - committed, "retries": w.retries.Load(),
		"p50_ms": w.latencies.Ms(50), "p99_ms": w.latencies.Ms(99), "tx_per_sec": rate, "check": report.Check,
	}
	return command.Print(c, result, append([]string{
		fmt.Sprintf("transfers\t%s between %s accounts, by %d clients at once", command.Count(w.transfers), command.Count(accounts), clients),
		fmt.Sprintf("committed\t%s, of which %s have crossed partitions", command.Count(committed), command.Count(w.crossing.Load())),
		"declined\t" + command.Count(w.transfers-committed) + ", because the balance did not suffice",
		"retries\t" + command.Count(w.retries.Load()) + ", because another client had the account first",
		fmt.Sprintf("latency\tp50 %.2f ms, p99 %.2f ms", w.latencies.Ms(50), w.latencies.Ms(99)),
		"throughput\t" + command.Count(rate) + " transfers/s",
		"check\t" + report.Check,
		"",
	}, story...)...)
}

const suggestions = `
What to try next:
  %[1]s balances --db %[3]s --output table | head
  %[1]s statement --db %[3]s %[5]d
  %[1]s check --log %[2]s --db %[3]s

The console shows the log and the tables. There, the lock debits:%[5]d finds the payments of one
account. Run this, and open http://127.0.0.1:7180/ in a browser:
  %[6]s gateway --log %[2]s --db %[3]s --http-kinds ledger.posted=10,ledger.corrected=11,ledger.lifecycle=12

When you are done, delete the files:
  rm -r %[4]s
`

// suggest prints commands that inspect the demo's files. make demo builds only the ledger, so Go may have to compile waltz.
func suggest(to io.Writer, flags command.Flags, dir string, base int64) {
	waltz := "go run github.com/waltz-log/waltz/cmd/waltz@latest"
	if beside, err := exec.LookPath(filepath.Join(filepath.Dir(os.Args[0]), "waltz")); err == nil {
		waltz = word(beside)
	} else if _, err := os.Stat("cmd/waltz/main.go"); err == nil {
		waltz = "go run ./cmd/waltz"
	}
	fmt.Fprintf(to, suggestions, word(os.Args[0]), word(flags.Log), word(flags.DB), word(dir), base+accounts+1, waltz)
}

// word quotes a text for a shell, if it needs that.
func word(text string) string {
	if !strings.ContainsAny(text, " \t\n'\"\\`$&;|<>()*?[]{}!#~") {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
