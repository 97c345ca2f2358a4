package vfs

import "unsafe"

// Block is the alignment that direct writes need. The offset in the file, the length and
// the address in memory must all be multiples of it. It is the size of the largest
// sectors in use.
const Block = 4096

// Direct returns a file that writes whole blocks directly to the disk, past the page
// cache. The memory of these writes must be aligned (see [Aligned]). All other writes use
// the page cache. If the file system has no direct writes, all writes use the page cache.
//
// Use Direct for files that are written and synced, but rarely read. A direct write is
// faster than a write and a sync, and needs less CPU time. It is durable when it returns.
// The caller must still call Datasync, since the write may have used the page cache. If
// it did not, Datasync returns at once.
//
// The error of a direct write may be the error of a failed sync. So repeat the write only
// after ENOSPC. Don't write to the file through another handle at the same time.
func Direct(f File) File {
	if d, can := f.(interface{ direct() File }); can {
		return d.direct()
	}
	return f
}

// IsDirect reports whether f, a result of Direct, writes whole blocks past the page cache.
func IsDirect(f File) bool {
	d, can := f.(interface{ isDirect() bool })
	return can && d.isDirect()
}

// WriteLarge is like f.WriteAt, but writes the whole blocks of a large p past the page cache,
// if the file system can. Most of the cost of a large write through the cache are its new
// pages. As after WriteAt, the bytes are durable only after a sync, and every reader sees them.
//
// The whole blocks of the file must begin at aligned addresses in p. Otherwise all of p goes
// through the cache.
func WriteLarge(f File, p []byte, off int64) (int, error) {
	if l, can := f.(interface {
		writeLarge(p []byte, off int64) (int, error)
	}); can {
		return l.writeLarge(p, off)
	}
	return f.WriteAt(p, off)
}

// Aligned returns an empty slice whose memory is aligned for direct writes. Its capacity
// is the given number of bytes, rounded up to whole blocks.
func Aligned(bytes int) []byte {
	n := (max(bytes, 1) + Block - 1) &^ (Block - 1)
	// The allocator usually aligns large slices of whole pages by itself.
	if b := make([]byte, 0, n); aligned(b[:n]) {
		return b
	}
	b := make([]byte, n+Block)
	skip := -int(uintptr(unsafe.Pointer(unsafe.SliceData(b)))) & (Block - 1)
	return b[skip : skip : skip+n]
}

func aligned(p []byte) bool {
	return len(p)%Block == 0 && uintptr(unsafe.Pointer(unsafe.SliceData(p)))%Block == 0
}
