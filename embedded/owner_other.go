//go:build !unix

package embedded

// checkOwner accepts every user. On this system, new files get their permissions from the folder.
func checkOwner(string, int) error { return nil }
