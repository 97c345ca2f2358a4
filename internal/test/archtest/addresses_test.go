package archtest

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// addressSources are the ways in which code names an address, with how to make the address of a match.
var addressSources = map[*regexp.Regexp]string{
	regexp.MustCompile(`docs/[\w/-]+\.md(#[\w-]+)?`):       "$0",
	regexp.MustCompile(`ARCHITECTURE\.md(#[\w-]+)?`):       "$0",
	regexp.MustCompile(` Page = "([\w-]+)"`):               "docs/runbooks/${1}.md",
	regexp.MustCompile(`New\(http\.Status\w+, "([\w-]+)"`): "docs/http.md#$1",
}

// Every page and anchor that the code or the packaging names is in the manual.
func TestNamedAddressesExist(t *testing.T) {
	named := 0
	for _, file := range tracked(t) {
		if strings.HasSuffix(file, "_test.go") || strings.HasSuffix(file, ".md") || matches(file, []string{"scripts/...", "internal/test/..."}) {
			continue
		}

		text := readPage(t, file)
		for source, template := range addressSources {
			for _, found := range source.FindAllString(text, -1) {
				named++
				address := source.ReplaceAllString(found, template)
				target, fragment, _ := strings.Cut(address, "#")
				if page := readPage(t, target); page == "" || fragment != "" && !anchors(page)[fragment] {
					t.Errorf("%s names %s, which is not there", file, address)
				}
			}
		}
	}
	require.NotZero(t, named)
}
