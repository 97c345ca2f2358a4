// Package executable identifies the running program.
package executable

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	"os"

	"github.com/zeebo/xxh3"
)

// Name is a short name of the running executable. All executables that can't be read get the same one.
func Name() string {
	start, _ := head()
	return fmt.Sprintf("%06x", xxh3.Hash(start)>>40)
}

// Hash identifies the running executable. It is "" if that can't be read.
func Hash() string {
	file, err := open()
	if err != nil {
		return ""
	}
	defer file.Close()

	hash := xxh3.New()
	if _, err := io.Copy(hash, file); err != nil {
		return ""
	}
	return fmt.Sprintf("%x", hash.Sum128().Bytes())
}

// Identity is like [Hash], but random if the executable can't be read. So no other process counts as the same then.
func Identity() string { return cmp.Or(Hash(), rand.Text()) }

// head returns the start of the file, which usually has Go's build ID.
func head() ([]byte, error) {
	const headBytes = 64 << 10
	file, err := open()
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, headBytes))
}

// open prefers Linux's link to the running file, because a deploy may have replaced the file at its path.
func open() (*os.File, error) {
	if file, err := os.Open("/proc/self/exe"); err == nil {
		return file, nil
	}

	path, err := os.Executable()
	if err != nil {
		return nil, err
	}
	return os.Open(path)
}
