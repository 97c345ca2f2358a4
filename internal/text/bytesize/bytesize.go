// Package bytesize reads and shows numbers of bytes as people write them, such as 256MiB.
package bytesize

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

const prefixes = "KMGTP"

// Show returns a size with its unit and at most one decimal, such as "1.5 GiB".
func Show(bytes int64) string {
	size, unit := float64(bytes), "B"
	for i := 0; i < len(prefixes) && math.Abs(size) >= 1024; i++ {
		size, unit = size/1024, prefixes[i:i+1]+"iB"
	}
	return strings.TrimSuffix(strconv.FormatFloat(size, 'f', 1, 64), ".0") + " " + unit
}

// Parse reads a size such as 4096, 512MiB, 1.5 GiB or 2GB. KiB is 1,024 bytes, and KB is 1,000.
func Parse(text string) (int64, error) {
	number, factor := strings.ToUpper(strings.TrimSpace(text)), 1.0
	for i, prefix := range prefixes {
		if n, has := strings.CutSuffix(number, string(prefix)+"IB"); has {
			number, factor = n, math.Pow(1024, float64(i+1))
			break
		}
		if n, has := strings.CutSuffix(number, string(prefix)+"B"); has {
			number, factor = n, math.Pow(1000, float64(i+1))
			break
		}
	}
	if factor == 1 {
		number = strings.TrimSuffix(number, "B")
	}
	n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if size := n * factor; err == nil && size >= 0 && size < 1<<62 {
		return int64(size), nil
	}
	return 0, fmt.Errorf("%q is not a size such as 512MiB or 2GiB", text)
}
