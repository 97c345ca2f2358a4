// Package demo runs a bank in one process. Many clients transfer money at the same time. Then
// the log and the view are checked.
package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/examples/ledger/audit"
	"github.com/waltz-log/waltz/examples/ledger/command"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/service"
	"github.com/waltz-log/waltz/examples/ledger/view"
	"github.com/waltz-log/waltz/txcontext"
)

const (
	demoAccounts   = 1_000
	demoTransfers  = 20_000
	demoClients    = 64
	demoPartitions = 4
)

// Command returns "ledger demo".
func Command() *cobra.Command {
	var dir, log, db string
	var seed uint64
	var transfers int
	c := &cobra.Command{
		Use:   "demo",
		Short: "Run 20,000 transfers on an embedded log and a view, then check them",
		Long: `Open 1,000 accounts, make 20,000 transfers between them from many clients at the same time,
and then check the log and the view. Some accounts are used much more than others, some
transfers cross partitions, and some are declined. It all runs in this process, with the
log and a SQLite view in a new folder. With --log, the log is elsewhere, such as in a cluster.
It must hold nothing but ledgers. With --db, the view is in another database.

With the --dir (and --db) of an earlier run, the demo adds to that log and view. It opens
new accounts, and first finishes the transfers that are still pending.`,
		Example: `  ledger demo
  ledger demo --dir /tmp/bank --seed 7 --output json
  ledger demo --dir /tmp/bank2 --db postgres://bank:secret@127.0.0.1:5432/bank`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return demo(c, dir, log, db, seed, transfers) },
	}
	c.Flags().StringVar(&dir, "dir", "", "folder of the log and the view (default: a new folder in the system's temp folder)")
	c.Flags().StringVar(&log, "log", "", "the log: postgres://user@host/db, waltz://host:port,... or zk://host:port,.../path (default: a log in --dir)")
	c.Flags().StringVar(&db, "db", "", "the view: "+strings.Join(view.Forms(), ", ")+" (default: SQLite in --dir)")
	c.Flags().Uint64Var(&seed, "seed", 1, "seed of the random numbers")
	c.Flags().IntVar(&transfers, "transfers", demoTransfers, "number of transfers")
	_ = c.Flags().MarkHidden("transfers") // it is for tests; there is no error, because the flag exists
	command.OutputFlag(c, "table", "json")
	return c
}

// result is the result in JSON. Transfers is the sum of Committed and Declined.
type result struct {
	Accounts     int     `json:"accounts"`
	Transfers    int     `json:"transfers"`
	Committed    int64   `json:"committed"`
	Declined     int64   `json:"declined"`
	Conflicts    int64   `json:"conflicts"`
	Retries      int64   `json:"retries"`
	AppendP50Ms  float64 `json:"append_p50_ms"`
	AppendP99Ms  float64 `json:"append_p99_ms"`
	AppliedP50Ms float64 `json:"applied_p50_ms"`
	AppliedP99Ms float64 `json:"applied_p99_ms"`
	TxPerSec     float64 `json:"tx_per_sec"`
	Check        string  `json:"check"`
}

// folder has the places of the log and the view.
type folder struct {
	dir, log, db string
	options      string // of the command that goes on there, without passwords
}

func newFolder(dir, log, db string) (f folder, err error) {
	if dir == "" {
		f.dir, err = os.MkdirTemp("", "ledger-demo-")
	} else if f.dir, err = filepath.Abs(dir); err == nil {
		err = os.MkdirAll(f.dir, 0o755)
	}
	f.log, f.options = log, "--log "+word(view.Redacted(log))
	if log == "" {
		f.log, f.options = "file://"+filepath.Join(f.dir, "log"), "--dir "+word(f.dir)
	}
	f.db = db
	if db == "" {
		f.db = "sqlite://" + filepath.Join(f.dir, "view.db")
	}
	return f, err
}

// size returns the total size of the files in the folder, in bytes.
func (f folder) size() (bytes int64, err error) {
	err = filepath.WalkDir(f.dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			bytes += info.Size()
		}
		return err
	})
	return bytes, err
}

func demo(c *cobra.Command, dir, log, db string, seed uint64, transfers int) error {
	if transfers < 1 {
		return command.Usagef("--transfers %d: want at least 1", transfers)
	}
	var o service.Options
	if log == "" {
		o.Partitions = demoPartitions
	}
	var err error
	if o.Logger, err = command.Logger(c); err != nil {
		return err
	}
	o.Ignore = command.Ignore(c)
	f, err := newFolder(dir, log, db)
	if err != nil {
		return err
	}
	o.Log = f.log
	if o.Database, err = command.Database(f.db); err != nil {
		return err
	}
	w := newWorkload(seed, transfers, c.ErrOrStderr())
	o.Runner = txcontext.Options{InFlightMax: demoClients, AttemptsMax: -1, Hooks: w.hooks()}
	if w.Service, err = service.New(c.Context(), o); err != nil {
		return err
	}
	fmt.Fprintf(c.ErrOrStderr(), "log in %s\n", view.Redacted(f.log))
	var r *audit.Report
	err = w.While(c.Context(), true, func(ctx context.Context) error {
		if err := w.run(ctx); err != nil {
			return err
		}
		fmt.Fprintln(c.ErrOrStderr(), "checking: replaying the log into a scratch view")
		if err := w.CatchUp(ctx); err != nil {
			return err
		}
		r, err = audit.All(ctx, w.Client, o.Database)
		return err
	})
	if err = errors.Join(err, w.Close()); err != nil {
		return err
	}
	return w.conclude(c, f, r)
}

// conclude prints the result. It returns an error if the balances are wrong. It also does so if
// there was no lock conflict, because then the demo has proven nothing.
func (w *workload) conclude(c *cobra.Command, f folder, r *audit.Report) error {
	for _, p := range r.Problems {
		fmt.Fprintln(c.ErrOrStderr(), p)
	}
	if err := w.print(c, f, r); err != nil {
		return err
	}
	if w.conflicts.Load() == 0 {
		return errors.New("there was no lock conflict, so the demo has not shown how they are solved: run it again")
	}
	return r.Err()
}

func (w *workload) print(c *cobra.Command, f folder, report *audit.Report) error {
	r := w.result()
	if !report.OK() {
		r.Check = "failed"
	}
	if command.Output(c) == "json" {
		return command.PrintJSON(c.OutOrStdout(), r)
	}
	err := command.PrintFields(c.OutOrStdout(),
		[2]string{"accounts", command.Count(r.Accounts)},
		[2]string{"transfers", fmt.Sprintf("%s, %s of them across partitions", command.Count(r.Transfers), command.Count(w.crossing))},
		[2]string{"committed", command.Count(r.Committed)},
		[2]string{"declined", command.Count(r.Declined) + " (balance did not suffice)"},
		[2]string{"returned", command.Count(w.returned) + " (the receiver's account did not exist, so the money came back)"},
		[2]string{"lock conflicts", command.Count(r.Conflicts)},
		[2]string{"retries", command.Count(r.Retries)},
		[2]string{"append latency", fmt.Sprintf("p50 %.2f ms, p99 %.2f ms", r.AppendP50Ms, r.AppendP99Ms)},
		[2]string{"applied latency", fmt.Sprintf("p50 %.2f ms, p99 %.2f ms (with retries, until the view shows it)", r.AppliedP50Ms, r.AppliedP99Ms)},
		[2]string{"throughput", command.Count(int64(r.TxPerSec)) + " transfers/s"},
		[2]string{"check", r.Check},
		[2]string{"log", view.Redacted(f.log)},
		[2]string{"view", view.Redacted(f.db)},
	)
	if err != nil {
		return err
	}

	if report.OK() {
		explain(c.OutOrStdout(), r)
	}
	w.suggest(c.OutOrStdout(), f)

	// This comes last, because the other commands need the files.
	size, err := f.size()
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "\nThe files are in %s (%d MB). When you are done, delete them:\n  rm -r %s\n",
		f.dir, (size+500_000)/1_000_000, word(f.dir))
	return err
}

// suggest prints commands that inspect the demo's log and view.
func (w *workload) suggest(to io.Writer, f folder) {
	log, db, account := word(view.Redacted(f.log)), word(view.Redacted(f.db)), w.base+1
	fmt.Fprintf(to, `
What to try next:
  %[1]s balances --db %[3]s --output table | head
  %[1]s statement --db %[3]s %[5]d
  %[1]s check --log %[2]s --db %[3]s
  %[1]s demo %[4]s --db %[3]s --seed 2
`, word(os.Args[0]), log, db, f.options, account)

	waltz, note, found := findWaltz()
	if !found {
		fmt.Fprint(to, `
The command waltz can read the log, and show it in a browser. To install it, run:
  go install github.com/waltz-log/waltz/cmd/waltz@latest
`)
		return
	}
	fmt.Fprintf(to, `
The command waltz reads the log.%[2]s
  %[1]s log tail --log %[3]s --from 0 --count 10

Its console shows the log and the view. There, the lock debits:%[5]d gives the payments of one account.
Run this, and open http://127.0.0.1:7180/ in a browser:
  %[1]s gateway --log %[3]s --db %[4]s --http-kinds %[6]s
`, waltz, note, log, db, account, kindNames())
}

// findWaltz returns how a shell can run the command waltz, and a note for the user. make demo
// builds only the ledger, so in a clone, Go may have to compile that command first.
func findWaltz() (call, note string, found bool) {
	beside := filepath.Join(filepath.Dir(os.Args[0]), "waltz")
	if _, err := exec.LookPath(beside); err == nil {
		return word(beside), "", true
	}
	if _, err := os.Stat("cmd/waltz/main.go"); err == nil {
		return "go run ./cmd/waltz", " The first run compiles it, which takes a few minutes.", true
	}
	return "", "", false
}

// kindNames returns the ledger's kinds as the gateway takes them. The ledger chooses its headers
// itself, so the log does not know their names.
func kindNames() string {
	var pairs []string
	for _, k := range ledger.Kinds() {
		pairs = append(pairs, fmt.Sprintf("%s=%d", k.Name, k.Header))
	}
	return strings.Join(pairs, ",")
}

// word quotes a text for a shell, if it needs that.
func word(text string) string {
	if !strings.ContainsAny(text, " \t\n'\"\\`$&;|<>()*?[]{}!#~") {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// explain says what the demo has proven.
func explain(to io.Writer, r result) {
	fmt.Fprintf(to, `
What this has shown:
  %[1]s transfers were made by %[2]d clients at the same time. %[3]s went through, and
  %[4]s were declined because the sender did not have the money.

  %[5]s times, two clients wanted the same account at the same moment. One went first,
  and the other was decided again on the new balance. No client had to do anything.

  Then the whole log was replayed, and everything agreed: no money was made or lost,
  no account was ever below zero, no transfer was booked twice, and the database holds
  exactly what the log says, row by row.
`, command.Count(r.Transfers), demoClients, command.Count(r.Committed), command.Count(r.Declined), command.Count(r.Conflicts))
}
