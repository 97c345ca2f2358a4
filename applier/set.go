package applier

import (
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/waltz"
)

// ErrOtherSet means that the view was built with other partitions than Options.Partitions has.
var ErrOtherSet = errors.New("the view has another set of partitions")

// MisdirectedError means that nothing was done, because a partition is not in the view's set. Ask
// the view that has it.
type MisdirectedError struct {
	Partition waltz.Partition   // that was needed
	Set       []waltz.Partition // that the view has
}

func (e *MisdirectedError) Error() string {
	return fmt.Sprintf("partition %d belongs to another database: this one has %s", e.Partition, partset.Set(e.Set))
}

// ParsePartitions reads a value for Options.Partitions, such as "0-3,8". For "", it returns nil.
func ParsePartitions(text string) ([]waltz.Partition, error) {
	if text == "" {
		return nil, nil
	}
	return partset.Parse(text)
}

// Partitions returns the partitions that the view has, in ascending order.
func (a *engine) Partitions() []waltz.Partition {
	return slices.Clone(a.set.In(len(a.byNumber)))
}

// checkSet returns an error unless the rows are those of the partitions that are to be applied.
func (a *engine) checkSet(rows []driver.Row) error {
	var stored partset.Set
	for _, row := range rows {
		stored = append(stored, row.Partition)
	}
	switch text, sameLog := partset.Mismatch(a.o.Name, stored, a.set, a.log.Partitions()); {
	case text == "":
		return nil
	case sameLog:
		return &worded{text, []error{ErrOtherSet}}
	default:
		return errors.New(text)
	}
}
