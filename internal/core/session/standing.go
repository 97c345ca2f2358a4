package session

import "slices"

// State returns a copy of M, as the leader has last read or written it.
func (l *Leader) State() PartitionState {
	m := l.m
	m.Members, m.Target = slices.Clone(m.Members), slices.Clone(m.Target)
	m.Claims, m.Recoveries = slices.Clone(m.Claims), slices.Clone(m.Recoveries)
	return m
}
