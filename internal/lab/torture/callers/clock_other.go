//go:build !unix

package callers

import "time"

// Now reads the wall clock, which all processes on the machine share. If somebody sets it, a
// history may look wrong.
func Now() int64 { return time.Now().UnixNano() }
