package waltz

import "time"

// Hooks are functions that the client calls when something happens, for metrics and
// alarms. Each may be nil. They are called concurrently and without a lock held. They
// must return quickly, because the client waits for them.
type Hooks struct {
	// Appended is called when a call of [Client.Append] or [Pending.Wait] ends. err is what it returns:
	// nil if the transaction was committed. took is the whole time, including waits
	// and resends.
	Appended func(p Partition, took time.Duration, err error)
	// Connected is called when a stream of appends to a server is open. A client has at
	// most one to each server, and opens it for the first append.
	Connected func(addr string)
	// Disconnected is called exactly once for each call of Connected, when that stream
	// has ended, and before [Client.Close] returns. err is nil if the client ended the
	// stream itself: it was closed, or the server owns no partition any more. Otherwise
	// the stream broke. unanswered is the number of appends that had no answer yet. The
	// client sends them again.
	Disconnected func(addr string, unanswered int, err error)
	// Refused is called when a partition begins to refuse appends, or refuses them
	// for a new reason. The appends wait, and the client sends them again. err wraps
	// [ErrUnavailable] or [ErrStorageFull].
	Refused func(p Partition, err error)
	// Routed is called when the client has asked which servers own the partitions.
	// owned is the number of partitions that have an owner. Routine questions that find
	// no change are left out.
	Routed func(owned, partitions int)
	// FeedBroken is called when a subscription has lost its stream. The subscription
	// then resumes. err may also say that the feed was damaged or incomplete (I6).
	FeedBroken func(p Partition, highWaterMark ID, err error)
}
