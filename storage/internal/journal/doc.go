// Package journal is the write-ahead journal of a storage. There is one journal for all
// partitions. It is written in groups, with one write and one sync for each group. The
// journal is the authority on every promise, and on every record that is not yet in
// synced segments. This package knows the format of the entries but not their meaning.
//
// # Files
//
// A journal file is called <number>.journal. The number has sixteen digits, and there are
// no gaps between the numbers. The folder has other files, too: synced holds the mark (see
// below), and fill.tmp is a file that is being prepared. A file with damage is not used
// again. When it is no longer needed, it gets the suffix .damaged and stays for the
// operator.
//
// A file is filled with zeros before it is used. A sync of blocks that were written before
// takes less than half the time of a sync that must allocate them. For the same reason,
// files that are no longer needed are used again under a higher number. Such a file still has
// old groups until they are overwritten. [Writer.Erase] gets rid of them.
//
// Journal files are written past the page cache ([vfs.Direct]), because only a start reads
// them. Most of the cost of a cached write is the new page in the cache.
// BenchmarkWriteAndSync in internal/base/vfs compares both ways. Without the cache, a group of
// 4 KiB and its sync need 0.8 to 0.9 of the time, and a group of 256 KiB needs 0.2 to 0.8 of
// it. Both need half of the CPU time.
//
// The content of a file:
//
//	block 0        header (package header): format, cluster key, number
//	block 1…       groups, one after the other; each takes whole blocks
//
// A group, little endian:
//
//	offset size
//	     0    4  magic "WGRP"
//	     4    4  CRC-32C of bytes 8..48
//	     8    4  length in bytes, a multiple of 4,096
//	    12    4  number of entries
//	    16    8  number of the file
//	    24    8  offset in the file
//	    32    8  sequence number of the group in the journal, without gaps
//	    40    4  CRC-32C of bytes 48..length
//	    44    4  zero
//	    48    .  entries, then zeros
//
// An entry:
//
//	offset size
//	     0    4  CRC-32C of bytes 4..48
//	     4    4  length of the body
//	     8    4  partition
//	    12    1  kind
//	    13    3  zero
//	    16    8  first ID
//	    24    8  last ID
//	    32    8  session
//	    40    8  committed
//	    48    .  body: a frame as it came (its records have checksums), or a state,
//	             damage or a trim (package replicas)
//
// The first group of each file holds the state of all replicas at that time. So recovery
// starts at the oldest file on disk and replays the entries in order. Its duration depends
// on how much was not checkpointed, not on the size of the log.
//
// # Torn or damaged
//
// Only one group is written at a time, and the next one is written after its sync. So a
// place without a complete group is normally the end of the journal. It is damage if
// something shows that more was synced:
//
//   - there is a group after it in the same file,
//   - a later file begins with a higher sequence number than the next one, or
//   - the mark lies after it.
//
// The mark is a small file with the position where the last synced group ends. It is
// written after the sync of each group and before the group is answered. The mark itself
// is never synced. After a power cut it may be too low, which is safe, because it is only a
// lower bound. After the process was killed it is exact. A group before the mark that can't
// be read is damage. Damage is reported and never cut.
//
// A process never adds groups to a file that it found. It starts the next file, so that the
// remains of a torn group never lie behind a newer group.
//
// If the last complete group lies after the mark, the process first writes that group
// again, at the same place, and then syncs it. The reason is that the sync of the earlier
// process may have failed. Then the group is only in the page cache, in pages that count as
// clean, and a sync alone would not write them (Rebello et al., "Can Applications Recover
// from fsync Failures?", ATC '20).
//
// A block that the disk can't read is treated as zeros. The checks above then find what was
// lost with it, and the rest of the file is still read. A file has lost its end if it ends
// before the mark, or if it has no first group although another file follows. That is
// damage, too.
//
// # A crash between any two steps
//
// To prepare a file, the process fills fill.tmp with zeros, writes its header, syncs it,
// renames it to the next number and syncs the folder. After a crash before the rename, the
// next start uses fill.tmp if it has its full size, and deletes it otherwise. After a crash
// between the rename and the first group, the next start uses the file as its first one.
//
// To free files, the process takes the oldest one first. It renames the file to fill.tmp or
// removes it, and syncs the folder. Only then does it touch the next file, or the bytes of
// this one. So there is never a gap between the files on disk, and every file with a number
// is complete.
package journal
