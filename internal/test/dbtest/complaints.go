package dbtest

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var complaint = regexp.MustCompile(`(?m)^.*((ERROR|FATAL|WARNING): |\[(ERROR|Warning)\]|Aborted conn|unexpected EOF|could not (send|receive)).*(\n.*(DETAIL|CONTEXT|STATEMENT): .*)*`)

// Complaints returns a function that lists the errors, warnings and aborted connections that the
// server has logged since this call, for the database at an address and those of its versions.
func (s *Server) Complaints(t testing.TB, address string) func() []string {
	name, _, _ := strings.Cut(address, "?")
	own := regexp.MustCompile(`\b` + path.Base(name) + `(\b|_)`)
	foreign := func(entry string) bool { return !own.MatchString(entry) }
	read := func() string {
		text, err := os.ReadFile(s.home.path("log"))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	before := len(read())
	return func() []string { return slices.DeleteFunc(complaint.FindAllString(read()[before:], -1), foreign) }
}
