package command

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/examples/ledger/view"
)

// DatabaseFlag adds --db, which names the view.
func DatabaseFlag(c *cobra.Command, to *string) {
	c.Flags().StringVar(to, "db", "", "the view: "+strings.Join(view.Forms(), ", ")+" (required)")
}

// Database reads the value of --db.
func Database(address string) (view.Database, error) {
	db, err := view.ParseDatabase(address)
	if err != nil {
		return db, Usagef("--db: %w", err)
	}
	return db, nil
}

// PartitionsFlag adds --partitions.
func PartitionsFlag(c *cobra.Command, to *int) {
	c.Flags().IntVar(to, "partitions", 0, "number of partitions of a new log, by default 1; an existing log must have this number")
}

// CheckPartitions returns a usage error if no log can have this number of partitions.
func CheckPartitions(c *cobra.Command, n int) error {
	if n < 0 || n > embedded.ExistingPartitionsMax || c.Flags().Changed("partitions") && n == 0 {
		return Usagef("--partitions %d: want 1 to %d", n, embedded.PartitionsMax)
	}
	return nil
}

// policies has the values of --on-poison. It does not have applier.PolicySkip, because a
// ledger must not lose transactions.
var policies = []struct {
	word   string
	policy applier.Policy
}{{"stop", applier.PolicyStop}, {"dead-letter", applier.PolicyDeadLetter}, {"quarantine", applier.PolicyQuarantineKey}}

func policyWords() (all []string) {
	for _, p := range policies {
		all = append(all, p.word)
	}
	return all
}

// PolicyFlag adds --on-poison.
func PolicyFlag(c *cobra.Command, to *string) {
	c.Flags().StringVar(to, "on-poison", policies[0].word, "what to do with a transaction that can't be applied: stop; dead-letter: keep it for waltz dead, and continue; quarantine: the same, and also keep later transactions of its accounts, but stop if its accounts can't be determined")
	// It fails only if the flag does not exist.
	_ = c.RegisterFlagCompletionFunc("on-poison", cobra.FixedCompletions(policyWords(), cobra.ShellCompDirectiveNoFileComp))
}

// Policy reads the value of --on-poison.
func Policy(word string) (applier.Policy, error) {
	i := slices.Index(policyWords(), word)
	if i < 0 {
		return 0, Usagef("--on-poison %q: want %s", word, strings.Join(policyWords(), " or "))
	}
	return policies[i].policy, nil
}

// Ignore reads --ignore.
func Ignore(c *cobra.Command) []string {
	ignore, _ := c.Root().PersistentFlags().GetStringSlice("ignore") // Root has defined it
	return ignore
}
