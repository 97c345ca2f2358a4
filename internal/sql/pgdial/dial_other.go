//go:build !linux

package pgdial

import "net"

// limitUnanswered does nothing here. The operating system's defaults apply.
func limitUnanswered(*net.TCPConn) error { return nil }
