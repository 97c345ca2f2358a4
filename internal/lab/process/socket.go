package process

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
)

// SeesSockets reports whether this machine lets [Dialed] work.
func SeesSockets() bool {
	_, err := os.Stat("/proc/net/tcp")
	return err == nil
}

// Dialed reports whether a process is at the other end of a connection that was accepted over IPv4.
func Dialed(pid int, accepted net.Conn) bool {
	from, okFrom := accepted.RemoteAddr().(*net.TCPAddr)
	to, okTo := accepted.LocalAddr().(*net.TCPAddr)
	if !okFrom || !okTo {
		return false
	}
	open := map[string]bool{}
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is valid
	for _, file := range files {
		if target, err := os.Readlink(file); err == nil {
			open[target] = true
		}
	}
	table, _ := os.ReadFile("/proc/net/tcp") // without it, no connection is known
	local, remote := fmt.Sprintf(":%04X", from.Port), fmt.Sprintf(":%04X", to.Port)
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		if len(f) > 9 && strings.HasSuffix(f[1], local) && strings.HasSuffix(f[2], remote) && open["socket:["+f[9]+"]"] {
			return true
		}
	}
	return false
}
