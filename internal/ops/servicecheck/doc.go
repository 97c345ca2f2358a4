// Package servicecheck compares the database of a service with its log. It finds transactions that
// were never applied, and idempotency keys that committed twice. It has no code of the service, so it
// compares no rows. It only reads.
//
// A batch stores the idempotency key of every transaction, also of dead letters and of other
// services' kinds. So a key that is missing below the high-water mark proves a gap, unless it may
// have expired. The keys of the log are sorted, which also brings repeated ones together.
//
// A transaction without a key leaves only a count in the row of the mark. That count omits retried
// letters, and the past of a kind that was added later. Neither is recorded, so a count that is too
// low proves a gap only where both can be ruled out.
//
// The mark and its counts come from one snapshot. Each page of keys has a short snapshot of its own,
// because a long one would keep the database from removing old row versions. Keys below a mark change
// only by expiry, so any state that has reached the mark will do. A state below it ends the check.
package servicecheck
