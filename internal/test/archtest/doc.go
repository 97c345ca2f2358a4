// Package archtest tests the rules of the architecture: which packages may import which,
// which packages are pure, and that no package has mutable state. It also checks names,
// the links in documents and package comments, and the table of mutants. The rules name packages by
// their path inside the module, such as server/internal/feed.
//
// The package has only tests. Each forbidden import is listed with its reason, and a
// failed test prints the reason.
package archtest
