package history

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Rule is the name of a rule that every history must follow.
type Rule string

// The rules. For each of them, a test shows that Check finds a violation.
const (
	Durable      Rule = "durable (I1)"      // an acknowledged transaction is in the log, with its ID and its bytes
	Dense        Rule = "dense (I2)"        // IDs have no gaps; timestamps never decrease
	Once         Rule = "once (I4)"         // no append is in the log twice
	Serializable Rule = "serializable (I5)" // no transaction was committed in spite of a lock conflict
	Complete     Rule = "complete (I6)"     // feeds have the same transactions as the log
	Truthful     Rule = "truthful (I8)"     // a refused append is not committed, and the reason is true
	Foreign      Rule = "foreign"           // every transaction in the log was appended by somebody
	RealTime     Rule = "real time"         // if one append returned before another began, it has the lower ID
	Linear       Rule = "linear"            // porcupine finds an order
)

// Violation is one violation of a rule.
type Violation struct {
	Rule      Rule
	Partition txn.Partition
	ID        txn.ID // the transaction that the violation is about, or None
	Detail    string
}

func (v Violation) String() string {
	return fmt.Sprintf("%s: partition %d transaction %d: %s", v.Rule, v.Partition, v.ID, v.Detail)
}

// Violations is the error for a history that breaks rules.
type Violations []Violation

func (v Violations) Error() string {
	const shown = 12
	var b strings.Builder
	fmt.Fprintf(&b, "the history breaks the rules %d times:", len(v))
	for i, one := range v {
		if i == shown {
			fmt.Fprintf(&b, "\n  and %d more", len(v)-shown)
			break
		}
		fmt.Fprintf(&b, "\n  %s", one)
	}
	return b.String()
}

// Has reports whether a rule is among those broken.
func (v Violations) Has(rule Rule) bool {
	return slices.ContainsFunc(v, func(one Violation) bool { return one.Rule == rule })
}
