// Package retention keeps a server's partitions within the log's retention, and reads what is below
// their local starts. It never writes to an archive, and it does not decide how replicas trim: that
// is in package session.
//
// [Settings] follows the retention in the metadata. [Trimmer] raises the local starts. [Cold] serves
// reads below them. [Watcher] finds damage in the archives, and all trimming pauses while some is known.
// While a log has no retention, only one watch of the metadata sends requests.
//
// # Raising a local start
//
//	all processes can trim → measure → fetch packs → compare with a majority → check again → Trim
//
// The wanted start is the higher of those that the size and the age give. A log that discards
// trims to it, and skips the two steps with packs. A log with an archive trims to the end of a pack,
// and only over packs without a gap that this server has just fetched whole. It does not rely on the
// backup's own check: that process may see another store under the same address. The comparison with
// the storage nodes shows that the pack has this log's history.
//
// [Options.Hold] lowers the wanted start. When the hold rises, the partition is measured again.
//
// The last check reads the retention and the servers again. An operator may have changed the archive
// while packs were fetched.
//
// Any failure leaves the start where it is, and appends never wait for this package.
package retention
