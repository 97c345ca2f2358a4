//go:build !linux

package process

import "syscall"

// orphan does nothing, because only Linux can signal a child when its parent ends.
func orphan(*syscall.SysProcAttr, syscall.Signal) {}
