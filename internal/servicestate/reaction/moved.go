package reaction

import (
	"slices"

	"github.com/waltz-log/waltz/waltz"
)

// SplitMoves returns the IDs of the logs from which a log has moved since its last other restore, and the
// ancestors before those. A move loses nothing, so for reactions those logs are the same log.
func SplitMoves(ancestors []waltz.Ancestor) (movedFrom []string, before []waltz.Ancestor) {
	for _, a := range slices.Backward(ancestors) {
		if !a.Moved {
			break
		}
		movedFrom = append(movedFrom, a.LogID)
	}
	return movedFrom, ancestors[:len(ancestors)-len(movedFrom)]
}
