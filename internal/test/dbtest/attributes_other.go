//go:build !linux

package dbtest

import "syscall"

// orphaned does nothing, because only Linux can signal a child when its parent ends.
func orphaned(*syscall.SysProcAttr, syscall.Signal) {}
