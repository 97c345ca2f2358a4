package embedded

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
)

// The socket has a folder of its own, whose permissions keep other users out from the first moment.
const (
	socketDir  = "socket"
	socketName = "log"
	// socketPathMax is the longest path that all operating systems take as the address of a socket.
	socketPathMax = 103
)

// wasShared reports whether a process has ever shared a log's folder.
func wasShared(dir string) bool {
	info, err := os.Stat(filepath.Join(dir, socketDir))
	return err == nil && info.IsDir()
}

// listenInFolder listens on the Unix socket of a log's folder. The caller has locked the folder.
func listenInFolder(ctx context.Context, dir string) (net.Listener, error) {
	private := filepath.Join(dir, socketDir)
	if err := os.MkdirAll(private, 0o700); err != nil {
		return nil, err
	}
	if err := os.Chmod(private, 0o700); err != nil { // a copy of the folder may have lost the permissions
		return nil, err
	}
	if err := os.Remove(filepath.Join(private, socketName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return atSocket(dir, func(address string) (net.Listener, error) {
		listener, err := new(net.ListenConfig).Listen(ctx, "unix", address)
		if err != nil {
			return nil, err
		}
		listener.(*net.UnixListener).SetUnlinkOnClose(false) // the address is valid only now
		return socketListener{listener, filepath.Join(private, socketName)}, nil
	})
}

// socketListener removes its socket when it is closed, because tools that copy folders stumble over sockets.
type socketListener struct {
	net.Listener
	path string
}

func (l socketListener) Close() error {
	if err := l.Listener.Close(); err != nil {
		return err
	}
	return os.Remove(l.path)
}

// dialInFolder connects to the process that shares a log's folder.
func dialInFolder(ctx context.Context, dir string) (net.Conn, error) {
	return atSocket(dir, func(address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", address)
	})
}

// atSocket calls use with the address of a folder's socket. On Linux, the folder's path may have any length.
func atSocket[T any](dir string, use func(address string) (T, error)) (T, error) {
	address := filepath.Join(dir, socketDir, socketName)
	if len(address) <= socketPathMax || runtime.GOOS != "linux" {
		return use(address)
	}
	private, err := os.Open(filepath.Dir(address))
	if err != nil {
		var none T
		return none, err
	}
	defer private.Close()
	return use(fmt.Sprintf("/proc/self/fd/%d/%s", private.Fd(), socketName))
}
