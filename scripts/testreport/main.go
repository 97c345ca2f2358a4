// Command testreport keeps the results of several runs of go test in one file, and says what they
// have left out.
//
//	go test -json ./... | testreport record FILE    prints what go test prints, and appends to FILE
//	testreport left FILE         counts the tests that were left out, wholly or in part
//	findtests Long | testreport complete FILE    fails if a test was left out that make check does not run
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
)

func main() {
	format := flag.String("format", "plain", "what record prints: plain, v or json, like go test with that flag")
	flag.Parse()

	if err := run(flag.Args(), *format); err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
		os.Exit(1)
	}
}

var errUsage = errors.New("want record FILE, left FILE, or complete FILE")

func run(args []string, format string) error {
	if len(args) < 2 {
		return errUsage
	}
	command, name := args[0], args[1]

	if command == "record" {
		file, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
		if err != nil {
			return err
		}
		return errors.Join(record(os.Stdin, os.Stdout, file, format), file.Close())
	}

	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	all, err := readResults(file)
	if err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}

	switch command {
	case "left":
		fmt.Println(all.countLeft())
		return nil
	case "complete":
		later, err := io.ReadAll(os.Stdin)
		if err != nil {
			return err
		}
		return all.checkComplete(strings.Split(string(later), "\n"))
	default:
		return errUsage
	}
}
