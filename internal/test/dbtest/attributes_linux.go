package dbtest

import "syscall"

// orphaned makes the kernel send a signal to a child process when its parent's thread
// ends. This helps if the watcher is gone too.
func orphaned(a *syscall.SysProcAttr, s syscall.Signal) { a.Pdeathsig = s }
