// Package history checks whether a log kept its promises, from what its callers saw. A
// [History] is a record of every call of every process, of every feed, and of the log as
// it was read at the end. [History.Check] checks it against the invariants, rule by rule.
// [CheckLinear] is an independent check: it gives parts of the history to porcupine, a
// checker for linearizability.
//
// The rules are simple because a log shows its own order: the transaction IDs. So Check
// does not have to search for an order.
//
// The package uses no clock, no network and no files. The times of a history may come
// from any clock, but all processes must have used the same one.
package history
