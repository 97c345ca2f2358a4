package backfill

import (
	"crypto/rand"
	"io"
	"os"
	"strconv"

	"github.com/zeebo/xxh3"
)

// thisBuild returns a hash of the running program. Instances with the same one have the same
// functions. If the program can't be read, the result is random, and a fill does not resume.
func thisBuild() string {
	path, err := os.Executable()
	if err != nil {
		return rand.Text()
	}
	file, err := os.Open(path)
	if err != nil {
		return rand.Text()
	}
	defer file.Close()
	hash := xxh3.New()
	if _, err := io.Copy(hash, file); err != nil {
		return rand.Text()
	}
	return strconv.FormatUint(hash.Sum64(), 16)
}
