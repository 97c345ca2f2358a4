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
	return atSocket(runtime.GOOS, dir, func(address string) (net.Listener, error) {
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
	return atSocket(runtime.GOOS, dir, func(address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", address)
	})
}

// atSocket calls use with the address of a folder's socket. If the path is too long for an address, it leads
// through a short name for the socket's folder. system is a value of runtime.GOOS.
func atSocket[T any](system, dir string, use func(address string) (T, error)) (T, error) {
	private := filepath.Join(dir, socketDir)
	if address := filepath.Join(private, socketName); len(address) <= socketPathMax {
		return use(address)
	}

	shorten := nameByLink
	if system == "linux" {
		shorten = nameByDescriptor
	}
	short, release, err := shorten(private)
	if err != nil {
		var none T
		return none, fmt.Errorf("shorten the path of the socket in %s: %w", private, err)
	}
	defer func() { _ = release() }() // the socket no longer needs the name
	return use(filepath.Join(short, socketName))
}

// nameByDescriptor returns a short name for a folder on Linux. It needs no writable temporary folder.
func nameByDescriptor(dir string) (name string, release func() error, err error) {
	f, err := os.Open(dir)
	if err != nil {
		return "", nil, err
	}
	return fmt.Sprintf("/proc/self/fd/%d", f.Fd()), f.Close, nil
}

// nameByLink returns a symbolic link to a folder. The link is in a temporary folder that only this user can change.
func nameByLink(dir string) (name string, release func() error, err error) {
	target, err := filepath.Abs(dir)
	if err != nil {
		return "", nil, err
	}
	temp, err := os.MkdirTemp("", "waltz")
	if err != nil {
		return "", nil, err
	}
	release = func() error { return os.RemoveAll(temp) } // it does not follow the link

	name = filepath.Join(temp, "s")
	if err := os.Symlink(target, name); err != nil {
		return "", nil, errors.Join(err, release())
	}
	return name, release, nil
}
