package backup

// These are for the tests that need a cluster, whose packages import this one.
var (
	Contents  = contents
	Follow    = follow
	NewMemory = newMemory
	RecordsOf = recordsOf
)

type Follower = follower

func (f *follower) Stop() error { return f.stop() }
