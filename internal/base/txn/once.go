package txn

// These values of [Attempt.SentHWM] say that an attempt must not repeat any transaction of the last day, whatever its
// high-water mark. They are no field of their own, because a server of 0.9.0 would ignore a field, but refuses them.
const (
	OnceByRequest ID = -2 // by its last lock, if that follows [RequestIDMarker]
	OnceByKey     ID = -3 // by that lock, and by its idempotency key
)

// RequestIDLock is the name of the two locks of a transaction whose caller has named its request. The ID of the first
// is 0, and that of the second is the hash of that name. The mode of both is append.
const RequestIDLock = "waltz.request_id"

// RequestIDMarker is the hash of the first of those locks.
var RequestIDMarker = HashLock(RequestIDLock, 0)
