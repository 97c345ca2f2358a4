//go:build unix

package process

import "syscall"

// The signals that pause a process and let it go on.
const (
	Pause  = syscall.SIGSTOP
	Resume = syscall.SIGCONT
)

func kill(pid int, s syscall.Signal) error { return syscall.Kill(pid, s) }

func detach(a *syscall.SysProcAttr) { a.Setsid = true }
