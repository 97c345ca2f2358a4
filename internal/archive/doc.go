// Package archive keeps the records of a log in an object store, as packs: one object for each
// partition and range of IDs. A backup writes them with an [Archive]. Servers and restores read
// them with a [Reader]. The package decides neither what is packed nor what a log may trim.
//
// # Names
//
//	packs/KEY/PARTITION/data/FIRST-LAST-SUM   a pack
//	packs/KEY/PARTITION/catalog/FIRST         its entry in the catalog
//
// KEY is the cluster key, escaped as a segment of a URL's path. PARTITION and LAST are decimal.
// FIRST has 19 digits, with a slash before the last seven, so names sort by ID and folders stay
// small. SUM is [Pack.Sum] in hexadecimal. A listing finds the entry for an ID, so the catalog has
// no root that could be lost.
//
// # A pack
//
// Numbers are little endian, and 128-bit checksums big endian.
//
//	size
//	   8  "WALTZPAK"
//	   4  format version, 1
//	   r  records with consecutive IDs, as in the log (package record)
//	 32n  index, with this for each block:
//	        8  ID of its first record
//	        8  its size in bytes
//	        8  time of its last record
//	        8  XXH3-64 of its bytes
//	   4  n
//
// A block ends with the record that brings it to 64 KiB, or with the pack. Readers fetch whole
// blocks. The bytes of a pack depend only on its records.
//
// # An entry
//
//	offset size
//	     0    8  "WALTZCAT"
//	     8    4  format version, 1
//	    12    4  partition
//	    16    8  first ID
//	    24    8  last ID
//	    32    8  time of the first record
//	    40    8  time of the last record
//	    48    8  r, the bytes of all records
//	    56   16  XXH3-128 of all records
//	    72    8  n, the number of blocks
//	    80    8  XXH3-64 of the index
//	    88  16m  stamps, rising; m is at least 1:
//	               8  stamp
//	               8  first ID that is known to have it
//	     .   16  XXH3-128 of all bytes before it
//
// The stamps are those of the pack, after up to 256 from the entry before it. So a few entries give
// the session map of a long log.
//
// # Crashes, two writers, and repairs
//
// A writer stores a pack, reads it back, and then creates its entry, if there is none. That is the
// commit. Of two writers that begin a pack at the same ID, one wins, and the other continues after
// the winner's pack. A crash or a lost race can leave a pack without an entry, which only takes space.
//
// A pack's name determines its bytes, so replacing it never loses anything. An entry is replaced
// only if it is damaged. Nothing is deleted. A repair therefore also works in a bucket with Object
// Lock, where it adds a version.
//
// The catalog may have gaps: it may begin above 0, and entries may get lost. They are filled in
// any order. Each entry stands alone, so damage costs only its own range.
package archive
