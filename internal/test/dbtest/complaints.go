package dbtest

import (
	"os"
	"regexp"
	"testing"
)

var complaint = regexp.MustCompile(`(?m)^.*((ERROR|FATAL|WARNING): |\[(ERROR|Warning)\]|Aborted conn|unexpected EOF|could not (send|receive)|incomplete startup|cancel request).*(\n.*(DETAIL|CONTEXT|STATEMENT): .*)*`)

// Complaints returns a function that lists the errors, warnings and aborted connections that the
// server has logged since this call. On a shared server, the test must not run in parallel with others.
func (s *Server) Complaints(t testing.TB) func() []string {
	read := func() string {
		text, err := os.ReadFile(s.home.path("log"))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	before := len(read())
	return func() []string { return complaint.FindAllString(read()[before:], -1) }
}
