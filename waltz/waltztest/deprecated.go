package waltztest

// Option is the number of partitions that [New] takes.
//
// Deprecated: Use int.
type Option = int

// WithPartitions returns n.
//
// Deprecated: Pass n to [New].
func WithPartitions(n int) Option { return n }
