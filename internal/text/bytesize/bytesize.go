// Package bytesize reads and shows numbers of bytes as people write them, such as 256MiB.
package bytesize

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/dustin/go-humanize"
)

// Show returns a size with its unit, such as "1.5 GiB". From 10 of a unit on, it has no decimal.
func Show(bytes int64) string {
	return strings.Replace(humanize.IBytes(uint64(max(bytes, 0))), ".0 ", " ", 1)
}

// unambiguous leaves out what the library would have to guess. It takes 1,5GiB for 15 GiB, and 90m for megabytes.
var unambiguous = regexp.MustCompile(`(?i)^[^,]*[0-9.b]$`)

// Parse reads a size such as 4096, 512MiB, 1.5 GiB or 2GB. KiB is 1,024 bytes, and KB is 1,000.
func Parse(text string) (int64, error) {
	trimmed := strings.TrimSpace(text)
	size, err := humanize.ParseBytes(trimmed)
	if err != nil || size >= 1<<62 || !unambiguous.MatchString(trimmed) {
		return 0, fmt.Errorf("%q is not a size such as 512MiB or 2GiB", text)
	}
	return int64(size), nil
}
