package txn

// These values of [Attempt.SentHWM] say that an attempt must not repeat any transaction of the last day, whatever its
// high-water mark. They are no field of their own, because a server of 0.9.0 would ignore a field, but refuses them.
const (
	OnceByRequest ID = -2 // by its last lock, if that follows [FingerprintLock]
	OnceByKey     ID = -3 // by that lock, and by its idempotency key
)

// RequestIDLock is the name of the lock that follows [FingerprintLock] if the caller has named its request. The ID of
// the lock is the hash of that name.
const RequestIDLock = "waltz.request_id"

// FingerprintMarker is the hash of the lock named [FingerprintLock].
var FingerprintMarker = HashLock(FingerprintLock, 0)
