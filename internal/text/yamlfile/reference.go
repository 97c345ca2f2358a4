package yamlfile

import (
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/waltz-log/waltz/internal/text/textfile"
)

// Resolver returns the value of a reference, such as env:NAME or file:/path.
type Resolver func(reference string) (string, error)

var reference = regexp.MustCompile(`\$\{[^}]*\}`)

// WithoutReferences returns a text with its references cut out.
func WithoutReferences(text string) string { return reference.ReplaceAllString(text, "") }

// Resolve is a [Resolver] for environment variables and files.
func Resolve(named string) (string, error) {
	kind, name, _ := strings.Cut(named, ":")
	switch kind {
	case "env":
		name, otherwise, has := strings.Cut(name, ":-")
		if value, set := os.LookupEnv(name); set {
			return value, nil
		}
		if has {
			return otherwise, nil
		}
		return "", fmt.Errorf("the environment variable %s is not set", name)
	case "file":
		text, err := ReadFile(name)
		if len(text) > bytesMax {
			return "", fmt.Errorf("%s has more than %d MiB", name, bytesMax>>20)
		}
		text = textfile.Plain(text)
		if line, err := textfile.Check(text); err != nil {
			return "", fmt.Errorf("%s:%d: %w", name, line, err)
		}
		return strings.TrimRight(string(text), "\n"), err
	}
	return "", fmt.Errorf("unknown reference ${%s}: want ${env:NAME}, ${env:NAME:-default} or ${file:/path}", named)
}
