//go:build !unix

package process

import (
	"errors"
	"syscall"
)

// This system has no signals that pause a process and let it go on. Sending these fails.
const (
	Pause  = syscall.Signal(0x13)
	Resume = syscall.Signal(0x12)
)

func kill(int, syscall.Signal) error { return errors.ErrUnsupported }

func detach(*syscall.SysProcAttr) {}
