package dbtest

import (
	"cmp"
	"fmt"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
)

// program returns the path of an installed program. It looks in the folders first,
// because distributions install servers in folders that are not in the PATH.
func program(name string, folders ...string) (string, error) {
	for _, pattern := range folders {
		found, err := filepath.Glob(filepath.Join(pattern, name))
		if err != nil {
			return "", err
		}
		if len(found) > 0 {
			return newest(found), nil
		}
	}
	path, err := exec.LookPath(name)
	if err != nil {
		return "", fmt.Errorf("%s is not installed, and these tests need the real one: run \"make install-deps\": %w", name, err)
	}
	return path, nil
}

// newest returns the path with the highest version, such as /usr/lib/postgresql/15/bin.
func newest(paths []string) string {
	return slices.MaxFunc(paths, func(a, b string) int {
		return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
	})
}

// credential returns the user to run a server as: the first of names that exists. Servers
// refuse to run as root. If the tests don't run as root, it returns nil.
func credential(uid int, names ...string) (*syscall.Credential, error) {
	if uid != 0 {
		return nil, nil
	}
	for _, name := range append(names, "nobody") {
		u, err := user.Lookup(name)
		if err != nil {
			continue
		}
		id, err := strconv.ParseUint(u.Uid, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("user %s: %w", name, err)
		}
		group, err := strconv.ParseUint(u.Gid, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("group of user %s: %w", name, err)
		}
		return &syscall.Credential{Uid: uint32(id), Gid: uint32(group)}, nil
	}
	return nil, fmt.Errorf("tests run as root, and none of the users %v and nobody exists to run a server as", names)
}
