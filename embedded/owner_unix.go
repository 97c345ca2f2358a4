//go:build unix

package embedded

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// checkOwner keeps root from opening a folder that another user shares. That user's processes could neither reach
// root's socket, nor open the files that root creates. user is the ID of this process's user.
func checkOwner(dir string, user int) error {
	if info, err := os.Stat(filepath.Join(dir, socketDir)); err == nil && user == 0 {
		if owner := info.Sys().(*syscall.Stat_t).Uid; owner != 0 {
			return fmt.Errorf("the folder belongs to a service of user %d, which could not use the files that root creates: run this as that user, as with sudo -u '#%[1]d'", owner)
		}
	}
	return nil
}
