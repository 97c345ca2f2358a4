// Package segment keeps the records of one partition that have left the journal. The
// records lie in files, called segments, exactly as they came. Beside each segment there
// is a sparse index. One goroutine writes the segments, after the journal was written, and
// many goroutines read them. Large writes go past the page cache ([vfs.WriteLarge]), reads go
// through it. Files are not mapped into memory, because mapped pages count as memory of the
// process.
//
// New pages in the cache would cost more than the copy, and writing them all at a checkpoint
// would hold up the journal. The price is that subscribers that are behind read from the disk.
//
// The journal knows up to which ID the segments were synced. Segments are the authority
// only up to that ID. At the start, [Log.Cut] removes all records above it. The journal has
// the later records of the log, and they are written to segments again.
//
// An index can always be built again from its segment. A damaged index is reported, and
// reads work without it until it is rebuilt. The header of a segment is not needed either:
// the name of the file has the first ID, and each record has its partition and ID.
//
// A segment is called <first ID>.seg, with twenty digits:
//
//	offset size
//	     0  128  header (package header): format, cluster key, first ID, partition
//	   128    .  records (package record), IDs without a gap
//
// Its index is called <first ID>.idx:
//
//	offset size
//	     0  128  header
//	   128  32n  entries: one for the first record, then one for each record that begins
//	             at least 4 KiB after the record of the entry before:
//	                 0  8  transaction ID
//	                 8  8  offset in the segment
//	                16  8  timestamp
//	                24  4  number of the entry, from 0
//	                28  4  CRC-32C of bytes 0..28
//
// A crash may happen between any two steps. It may lose any of the writes since the last
// [Log.Sync]. Sync syncs first the files and then the folder. Only after that are the
// journal files freed that have the same records.
//
// A truncation removes whole segments and cuts one. The journal's entry for the truncation
// is synced before that, and its file is freed only after Sync has returned.
//
// A trim removes whole segments below the local start, after the journal has synced that start.
// So the first segment may begin below the start. A crash may bring back any of the removed files,
// and the next process removes them again. The journal is the authority on the start: the
// segments can't show whether their predecessors were trimmed or lost.
package segment
