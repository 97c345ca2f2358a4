package session

import "slices"

// Members returns the storages that are the members of this session, or will be when it has opened.
func (l *Leader) Members() []string { return slices.Clone(l.targets()) }
