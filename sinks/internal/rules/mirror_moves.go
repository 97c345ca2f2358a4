package rules

import "github.com/waltz-log/waltz/sinks/internal/debezium"

// HasMirrors reports whether the result of a transaction may depend on those before it in its partition.
// An evaluator must then get them in order.
func (s *Sink) HasMirrors() bool { return len(s.mirrors) > 0 }

// followMoves links the changes of one event with the moves of rows. It removes the delete of a row that another one
// has replaced already.
func (r *rowReader) followMoves(changes []Change, partition int32, data []byte) []Change {
	moves := r.moves[partition]
	if moves == nil || changes[0].Op() == Truncate {
		moves = &debezium.Moves{}
		r.moves[partition] = moves
	}
	replaced := -1
	for i := range changes {
		if c := &changes[i]; c.Op() == Delete {
			var other bool
			c.Arrival, other = moves.Leave(c.Key(), data)
			if other {
				replaced = i
			}
		}
	}
	for i := range changes {
		if c := &changes[i]; c.Op() != Delete && !moves.Idle() {
			c.Arrival = moves.Write(c.Key(), c.View.Keys, data)
		}
	}
	if replaced >= 0 {
		return append(changes[:replaced], changes[replaced+1:]...)
	}
	return changes
}

// Arrives reports whether the change moves a row to its key. Whoever applies it sets Arrival.Shared.
func (c *Change) Arrives() bool { return c.Arrival != nil && c.Op() != Delete }

// Superseded reports whether the change deletes a row that another one has replaced already. It must then be skipped.
func (c *Change) Superseded() bool {
	return c.Arrival != nil && c.Op() == Delete && c.Arrival.Shared.Load()
}
