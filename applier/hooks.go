package applier

import (
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/waltz"
)

// Hooks are functions that an applier calls when something happens, for metrics and
// alarms. Each may be nil. They are called concurrently. They must return quickly,
// because the partition waits for them.
type Hooks struct {
	// Applied is called after each SQL transaction. transactions is the number of log
	// transactions with effects in it, and took is its duration.
	Applied func(p waltz.Partition, transactions int, mark waltz.ID, took time.Duration)
	// Changed is called when a partition's state changes.
	Changed func(s PartitionStatus)
	// Retrying is called before each pause, when the database has trouble.
	Retrying func(p waltz.Partition, f Fault, pause time.Duration)
	// Lost is called when another instance has applied a batch first. mark is the
	// high-water mark that it has reached.
	Lost func(p waltz.Partition, mark waltz.ID)
	// TailLost is called when the log has lost transactions that the applier has seen, perhaps several
	// times for one loss. Drop what you remember of them. The view continues unless its tables have them.
	TailLost func(p waltz.Partition)
	// Dead is called when a transaction has become a dead letter.
	Dead func(p waltz.Partition, id waltz.ID, f Fault)
	// Skipped is called when the policy [PolicySkip] has left out a transaction.
	Skipped func(p waltz.Partition, id waltz.ID, f Fault)
	// Retried is called when dead letters have been applied.
	Retried func(p waltz.Partition, ids []waltz.ID)
	// Stage is called at each stage of each step. It is for tests that kill the
	// process there.
	Stage func(p waltz.Partition, s driver.Stage)
}
