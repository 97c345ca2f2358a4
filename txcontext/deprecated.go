package txcontext

// Context is an earlier name of [Work].
//
// Deprecated: Use [Work].
type Context[S any] = Work[S]

// Fresh does nothing.
//
// Deprecated: Leave it out. By default, a run declines only on a view that is up to date.
func Fresh() Option { return func(*settings) {} }

// AttemptsMax overrides Options.AttemptsMax for one run.
//
// Deprecated: Set AttemptsMax in [Options].
func AttemptsMax(n int) Option { return func(s *settings) { s.attemptsMax = n } }
