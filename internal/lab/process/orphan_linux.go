package process

import "syscall"

func orphan(a *syscall.SysProcAttr, s syscall.Signal) { a.Pdeathsig = s }
