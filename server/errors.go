package server

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// DamagedError says that some partitions stay closed, because the storages that could
// open them are damaged. All other partitions are open. Appends to the closed partitions
// and reads of them are refused as corrupt. A damaged record alone does not close a
// partition: only reads of that record are refused.
//
// The text leaves out the reasons, because the server has logged each of them.
type DamagedError struct {
	Partitions []txn.Partition // in order
	Errs       []error         // the reason for each
}

func (e *DamagedError) Error() string {
	if len(e.Partitions) == 1 {
		return fmt.Sprintf("partition %d stays closed, because its storages are damaged", e.Partitions[0])
	}
	return fmt.Sprintf("partitions %v stay closed, because their storages are damaged", e.Partitions)
}

// Unwrap returns the errors of the partitions.
func (e *DamagedError) Unwrap() []error { return e.Errs }
