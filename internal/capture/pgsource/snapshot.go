package pgsource

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Snapshot says which transactions a query has seen. Its IDs have 64 bits, and never wrap around.
type Snapshot struct {
	Xmin    uint64   // all below it had ended
	Xmax    uint64   // none from it on had ended
	Running []uint64 // those in between that had not ended
}

// ParseSnapshot reads the text of pg_current_snapshot(), such as 10:20:10,14.
func ParseSnapshot(text string) (Snapshot, error) {
	var ids []uint64
	for field := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ':' || r == ',' }) {
		id, err := strconv.ParseUint(field, 10, 64)
		if err != nil {
			return Snapshot{}, fmt.Errorf("read a snapshot: %w", err)
		}
		ids = append(ids, id)
	}
	if len(ids) < 2 {
		return Snapshot{}, fmt.Errorf("%q is not a snapshot such as 10:20:10,14", text)
	}
	return Snapshot{Xmin: ids[0], Xmax: ids[1], Running: ids[2:]}, nil
}

// Sees reports whether a committed transaction is visible. xid is its ID as logical replication sends it.
func (s Snapshot) Sees(xid uint32) bool {
	before := int32(uint32(s.Xmax) - xid) // IDs in use are less than 2³¹ apart
	return before > 0 && !slices.Contains(s.Running, s.Xmax-uint64(before))
}
