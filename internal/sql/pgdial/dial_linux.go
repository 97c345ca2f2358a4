package pgdial

import (
	"errors"
	"net"

	"golang.org/x/sys/unix"
)

// limitUnanswered limits how long sent data may stay unacknowledged. Keep-alive messages
// don't cover that, since they are only sent while no data is on its way.
func limitUnanswered(conn *net.TCPConn) error {
	c, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var set error
	err = c.Control(func(fd uintptr) {
		set = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(silence.Milliseconds()))
	})
	return errors.Join(err, set)
}
