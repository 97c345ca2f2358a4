package main

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/waltz"
)

func newDeadRetry() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "retry",
		Short: "Ask the view's applier to try dead letters again",
		Long: `Ask the view's applier to try dead letters again. The command can't do it itself, because
only the application knows how to apply a transaction. A running applier does it within
about a second. If none runs, the next one that starts does it. Dead letters are applied
in order, with the transactions that were held behind them.

With --wait, the command prints what became of the dead letters, and fails if any are
left.`,
		Example: `  waltz dead retry --db sqlite:///var/tmp/view.db --view ledger
  waltz dead retry --db sqlite:///var/tmp/view.db --view ledger --partition 0 --id 4711 --wait 30s`,
		Args: cobra.NoArgs,
		RunE: runDeadRetry,
	}
	deadFlags(cmd)
	idFlag(cmd)
	cmd.Flags().Lookup("id").Usage += " (default: all)"
	cmd.Flags().Duration("wait", 0, "how long to wait for the result (default: don't wait)")
	return cmd
}

type retryResult struct {
	Asked   int  `json:"asked"`
	Waited  bool `json:"waited"`
	Applied int  `json:"applied"`
	Failed  int  `json:"failed"`
	Waiting int  `json:"waiting"`
}

func runDeadRetry(cmd *cobra.Command, _ []string) error {
	id, err := letterID(cmd)
	if err != nil {
		return err
	}
	wait, err := cmd.Flags().GetDuration("wait")
	if err != nil {
		return err
	}
	if wait < 0 {
		return usagef("--wait %s: want 0 or more; 0 means not to wait", wait)
	}
	return onLetters(cmd, func(db *servicedb.Letters, rows []driver.Row) error {
		first, last := waltz.ID(0), waltz.ID(math.MaxInt64)
		if id >= 0 {
			r, err := theOneWith(cmd, db, rows, waltz.ID(id))
			if err != nil {
				return err
			}
			first, last, rows = waltz.ID(id), waltz.ID(id), []driver.Row{r}
		}
		t := letterRetry{cmd: cmd, db: db, rows: rows, first: first, last: last}
		if err := t.ask(); err != nil {
			return err
		}
		if t.result.Asked == 0 && id >= 0 {
			return noLetter(cmd.Context(), db, rows[0], waltz.ID(id))
		}
		if wait > 0 {
			return t.wait(wait)
		}
		return printObject(cmd, t.result)
	})
}

// letterRetry is one run of the command.
type letterRetry struct {
	cmd         *cobra.Command
	db          driver.Letters
	rows        []driver.Row
	first, last waltz.ID
	result      retryResult
}

func (t *letterRetry) ask() error {
	for _, r := range t.rows {
		if r.Open == 0 {
			continue
		}
		n, err := t.db.Ask(t.cmd.Context(), r.Ref, t.first, t.last, whoami())
		if err != nil {
			return fmt.Errorf("view %s: ask for a retry in partition %d: %w", r.Name, r.Partition, err)
		}
		t.result.Asked += n
	}
	return nil
}

// waitEvery is the time between two looks at the letters.
const waitEvery = 100 * time.Millisecond

// wait returns when no letter is waiting any more, or after the longest time.
func (t *letterRetry) wait(most time.Duration) error {
	t.result.Waited = true
	over := time.After(most)
	tick := time.NewTicker(waitEvery)
	defer tick.Stop()
	for {
		if err := t.countOutcomes(); err != nil {
			return err
		}
		if t.result.Waiting == 0 {
			return t.end()
		}
		select {
		case <-tick.C:
		case <-over:
			return t.end()
		case <-t.cmd.Context().Done():
			return t.cmd.Context().Err()
		}
	}
}

func (t *letterRetry) countOutcomes() error {
	t.result.Failed, t.result.Waiting = 0, 0
	for _, r := range t.rows {
		err := eachLetter(t.cmd.Context(), t.db, r.Ref, applier.LetterQuery{From: t.first, Limit: lettersPage}, func(l applier.Letter) bool {
			switch {
			case l.ID > t.last:
				return false
			case l.State == applier.LetterRetry:
				t.result.Waiting++
			case l.State == applier.LetterDead:
				t.result.Failed++
			}
			return true
		})
		if err != nil {
			return err
		}
	}
	t.result.Applied = max(0, t.result.Asked-t.result.Failed-t.result.Waiting)
	return nil
}

func (t *letterRetry) end() error {
	if err := printObject(t.cmd, t.result); err != nil {
		return err
	}
	if left := t.result.Failed + t.result.Waiting; left > 0 {
		return fmt.Errorf("%d of %d letters could not be applied, or not yet; to see why: %s", left, t.result.Asked, listCommand(t.cmd))
	}
	return nil
}

// whoami returns the user and the machine, which are recorded with the letter.
func whoami() string {
	host, _ := os.Hostname() // if it fails, the user's name is enough
	return fmt.Sprintf("%.40s@%.50s", cmp.Or(os.Getenv("USER"), fmt.Sprint("uid ", os.Getuid())), host)
}
