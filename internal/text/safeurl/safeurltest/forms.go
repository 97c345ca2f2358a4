// Package safeurltest has addresses with a password, correct ones and typical mistakes.
// Tests use them to check that no part of the password is printed.
package safeurltest

import (
	"net"
	"regexp"
	"strings"
)

// pieces are the parts of the passwords in the addresses of [Forms]. None of them may be
// printed.
var pieces = []string{"Tr0ub", "zebra", "54321"}

// Found returns the parts of the passwords that are in a text.
func Found(text string) (found []string) {
	for _, p := range pieces {
		if strings.Contains(text, p) {
			found = append(found, p)
		}
	}
	return found
}

// Unescaped returns addresses of a database. Their passwords contain a character that
// should have been escaped.
func Unescaped(scheme string) (all []string) {
	for _, c := range []string{"#", "/", "?", "%"} {
		all = append(all, scheme+"://bank:Tr0ub"+c+"zebra@127.0.0.1:1/db", scheme+"://bank:54321"+c+"zebra@127.0.0.1:1/db")
	}
	return all
}

// Forms returns addresses with a password. Use [At] for those that may be dialed.
func Forms() (all []string) {
	for _, scheme := range []string{"postgres", "mysql"} {
		all = append(all, Unescaped(scheme)...)
	}
	for _, scheme := range []string{"postgres", "Postgres", "mysql", "sqlite", "waltz", "file", "postgre"} {
		all = append(all,
			scheme+"://bank:Tr0ubzebra@127.0.0.1:1/db", // correct for a database
			scheme+"://bank:Tr0ub%23zebra@127.0.0.1:1/db",
			scheme+"://bank:Tr0ub@zebra@127.0.0.1:1/db",
			scheme+"://bank:Tr0ub:zebra@127.0.0.1:1/db",
			scheme+"://bank:Tr0ub zebra@127.0.0.1:1/db",
			scheme+"://bank:Tr0ubzebra@127.0.0.1:1,127.0.0.1:2/db", // several hosts
			scheme+"://bank:Tr0ubzebra@127.0.0.1:port/db",
			scheme+"://bank@127.0.0.1:1/db?password=Tr0ubzebra",
			scheme+"://bank@127.0.0.1:1/db?password=Tr0ub&zebra",
			scheme+"://bank@127.0.0.1:1/db?sslpassword=Tr0ubzebra&sslmode=no",
			scheme+"://bank@127.0.0.1:1/db?password=Tr0ubzebra&pool_max_conns=x&timeout=x",
			scheme+"://bank:Tr0ubzebra", // no host
			scheme+":/bank:Tr0ubzebra@127.0.0.1:1/db",
			scheme+":bank:Tr0ubzebra@127.0.0.1:1/db",
		)
	}
	return append(all,
		"postgres:///bank:Tr0ubzebra@127.0.0.1:1/db",
		"postgres//bank:Tr0ubzebra@127.0.0.1:1/db",
		"bank:Tr0ubzebra@127.0.0.1:1/db",
		"bank:Tr0ubzebra@127.0.0.1:1",
		"//bank:Tr0ubzebra@127.0.0.1:1/db",
		"://bank:Tr0ubzebra@127.0.0.1:1/db",
		"bank:Tr0ubzebra@tcp(127.0.0.1:1)/db", // as Go's MySQL driver writes it
		"host=127.0.0.1 port=1 user=bank password=Tr0ubzebra dbname=db",
		"host=127.0.0.1 port=1 user=bank password='Tr0ub zebra' dbname=db",
		"s1=bank:Tr0ubzebra@127.0.0.1:1",
	)
}

// server matches the servers in [Forms] and in the examples of commands.
var server = regexp.MustCompile(`(127\.0\.0\.1|10\.0\.0\.\d+):[1-9]\d*|localhost(:\d+)?`)

// At replaces the servers in a command line by a closed loopback port that the test has reserved.
func At(closed string, args []string) (replaced []string) {
	_, port, _ := net.SplitHostPort(closed)
	for _, arg := range args {
		arg = server.ReplaceAllString(arg, closed)
		replaced = append(replaced, strings.ReplaceAll(arg, " port=1 ", " port="+port+" "))
	}
	return replaced
}

// Fifth returns every fifth address of [Forms], starting with number n. It is for tests
// of many places that use the same code.
func Fifth(n int) (some []string) {
	all := Forms()
	for i := n % 5; i < len(all); i += 5 {
		some = append(some, all[i])
	}
	return some
}
