// Package backup copies a running log to a [Store], and reads the copy back. It does not make a
// log from the copy: package restore does.
//
// New records go into a chain of small objects. A backup with packs also keeps them in large
// objects for each partition (package archive), after which the small ones are no longer needed.
//
// # The format
//
// A backup is a chain of numbered objects, and a head:
//
//	head                      how many objects there are, and where each partition ends
//	objects/000000/0000       object 0: which log this is; it has no records
//	objects/000000/0001       object 1: records of any partitions
//	objects/000001/0000       object 10,000
//
// With packs, it also has:
//
//	packs/                    see package archive
//	checkpoints/000000/0000   a head up to which packs have all records; numbered like objects
//	pruned                    a copy of the checkpoint below which objects are deleted
//	check                     the place of the background check, and known damage (JSON, type checkState)
//	writer                    in the archive of an embedded log: see package writerlock
//
// With the keys of personal data, it has keys/, which older releases ignore: see package keys.
//
// Objects, the head and checkpoints have the same layout, little endian:
//
//	size
//	   8  "WALTZBAK"
//	   4  format version: 3 with holes, 2 with packs or if the chain begins above ID 0, otherwise 1
//	   r  records, as in the log (package record); only objects have any
//	   n  index, as JSON (type index)
//	   4  n
//	  16  XXH3-128 of all bytes before it, big endian
//
// Each index has the checksum of the object before it, and the head that of the last object. So an
// object that is missing, damaged, or from another backup is noticed, up to the head and wherever
// another one follows. One object has the news of all partitions, so the number of objects does not
// grow with theirs.
//
// # Recovery points
//
// Partitions are read one by one, so their ends are not from one moment. A [RecoveryPoint] has
// positions that are. It is stored once the backup has its records: in the next object, in each
// one with a state, and in the head. Its time is that of the index. Releases that don't know the
// field skip it, and cut at that time. If they continue the backup, the point is dropped.
//
// # Crashes, and two writers
//
// An object appears whole or not at all, is only created if it does not exist, and never changes.
// Its creation is the commit. The head is replaced later, so it is a lower bound: objects after
// it belong to the backup. If two writers create the same object, one fails. It reads what the other
// has written, compares that with its log, and goes on from there.
//
// # Packs, checkpoints and pruning
//
// The packer follows the stored chain, and reads each pack's records from the log again. Now and
// then it packs all partitions up to one position, and creates a checkpoint there. Readers take
// records up to the last checkpoint from packs, and the rest from the chain. Each source stands in
// for the other where that is damaged. So a lost object is cured by a checkpoint past it. A damaged
// pack is made again from the log, or from the chain.
//
// [Prune] reads the packs up to a checkpoint, copies that to "pruned", and only then deletes the
// objects below it, except object 0. Outside keys/, nothing else is ever deleted.
//
// A deleted name can be created again, so the creation alone is no longer the commit: a writer that
// has slept may succeed with object 5 when the chain is at 500. But the checkpoint was there before
// the deletion. So a writer looks for a new checkpoint after each creation, and a reader after it
// has followed the chain, since the head may be that writer's. Older releases do neither. They read
// object 0 before each write, and refuse it once the first prune has given it format 2.
//
// If the end of the chain is damaged, a writer with packs continues after the last name that exists,
// from the last sound state. That object has a state and names no previous checksum.
//
// # A chain that begins above 0
//
// [Manifest.Begin] says where the chain begins. The records up to there were discarded by the log,
// or are in [Manifest.Earlier]. The packer then fills them in from the log, and a checkpoint says
// when the backup is whole.
//
// # Holes
//
// [Manifest.Holes] are not damage: reads, checks and the packer skip them. The chain jumps over a hole
// in an object that has a state. If a partition ends in a hole, its end has no stamp.
//
// # One history
//
// A log that was put back from a copy of its files, or has accepted a loss, keeps its cluster key,
// and gives old IDs to new transactions. These have new stamps. So [Run] compares the last stamp of
// every partition with the log: when it starts, and before it stores a record with a new stamp. It
// compares all partitions, because the new history may begin in one that has lost nothing. The
// packer compares in the same way before it stores a pack.
package backup
