// Package record defines the format of a transaction on disk and on the wire. A
// *frame* is a run of records of one partition with consecutive IDs. A server
// encodes a frame once. Storages write these bytes to disk and readers receive
// them without encoding them again.
//
// A record, little endian:
//
//	offset size
//	     0    4  length of the record in bytes, this field included
//	     4    4  CRC-32C of bytes 8..length
//	     8    4  partition
//	    12    4  header, the application's
//	    16    8  transaction ID
//	    24    8  stamp: session in which the record was first written
//	    32    8  commit timestamp, microseconds since 1970 UTC
//	    40   16  request ID
//	    56    4  length of the data as committed
//	    60    2  number of lock hashes (locks taken for write or append)
//	    62    1  length of the business key
//	    63    1  flags; bit 0: the data was left out of this copy (never on disk)
//	    64   8n  lock hashes
//	     .    k  business key
//	     .    d  data
//
// All functions that decode check the lengths and the checksum first. They report
// damage as a [*CorruptError]. A decoded [Record] shares memory with its frame. No
// other function keeps a reference to a slice after it returns.
package record
