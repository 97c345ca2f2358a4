package capturer

import (
	"time"

	"github.com/waltz-log/waltz/internal/capture"
)

// State says what a capturer is doing.
type State string

// The states.
const (
	Starting  State = "starting"
	Standby   State = "standby" // another capturer uses the slot
	Copying   State = "copying" // it also streams
	Streaming State = "streaming"
	Retrying  State = "retrying" // after a failure
	Stopped   State = "stopped"
)

// Status describes a capturer, for metrics and health checks.
type Status struct {
	State State
	// Problem says why the capturer is retrying, or why it can't capture all that views need.
	Problem string
	// Stall says why the log has no recent position of the source, and is not nearing one. Otherwise it is "".
	Stall string

	Position capture.LSN // the log has all source transactions up to here
	LagBytes int64       // the source's WAL above Position
	// Lag is the time since the source was at Position, or 0 if the log is known to lack nothing.
	Lag      time.Duration
	WALBytes int64 // the WAL that the slot holds

	Copies []CopyStatus // those that are not ready
	Counts
}

// CopyStatus is the progress of a table's copy.
type CopyStatus struct {
	Table    capture.TableName
	Reason   string
	Rows     int64
	Estimate int64 // of all rows; 0 if it is not known
}

// Counts are totals since the capturer was made.
type Counts struct {
	Transactions  int64 // of the source, with changes of captured tables
	Changes       int64 // in those transactions
	CopiedRows    int64
	CopiesStarted int64
	Bytes         int64 // appended to the log
	Retries       int64
}
