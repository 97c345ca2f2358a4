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
func Dialed(pid int, accepted net.Conn) bool { return HasSocket(pid, PeerSocket(accepted)) }

// PeerSocket names the socket at the other end of a connection that was accepted over IPv4. It
// returns "" if this machine has no such socket.
func PeerSocket(accepted net.Conn) string {
	from, okFrom := accepted.RemoteAddr().(*net.TCPAddr)
	to, okTo := accepted.LocalAddr().(*net.TCPAddr)
	if !okFrom || !okTo {
		return ""
	}

	table, _ := os.ReadFile("/proc/net/tcp") // without it, no connection is known
	local, remote := fmt.Sprintf(":%04X", from.Port), fmt.Sprintf(":%04X", to.Port)
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		isOpen := len(f) > 9 && f[9] != "0"
		if isOpen && strings.HasSuffix(f[1], local) && strings.HasSuffix(f[2], remote) {
			return "socket:[" + f[9] + "]"
		}
	}
	return ""
}

// HasSocket reports whether a process has the socket that [PeerSocket] has named.
func HasSocket(pid int, socket string) bool {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is valid
	for _, file := range files {
		if target, err := os.Readlink(file); err == nil && target == socket {
			return true
		}
	}
	return false
}
