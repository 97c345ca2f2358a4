// Command licenses prints the licenses and notices of all that some programs link: of Go, and of
// each module. It fails if one of them has no license file. Run it in the programs' own module:
//
//	go run ./scripts/licenses bin/waltz bin/ledger >THIRD_PARTY_LICENSES
package main

import (
	"bytes"
	"cmp"
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
)

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "licenses:", err)
		os.Exit(1)
	}
}

const preface = `The programs of Waltz link the Go standard library and the modules below. These are their
licenses and notices. "go mod download MODULE@VERSION" fetches the source code of a module,
and that of Go is at https://go.dev/dl/.
`

func run(ctx context.Context, programs []string, out io.Writer) error {
	if len(programs) == 0 {
		return errors.New("name the programs")
	}
	versions, err := linked(programs)
	if err != nil {
		return err
	}
	text := bytes.NewBufferString(preface)
	toolchain, err := goCommand(ctx, "env", "GOVERSION", "GOROOT")
	if err != nil {
		return err
	}
	// The standard library vendors only modules of the Go project, which have Go's license.
	if err := collect(text, "Go "+toolchain[0], os.DirFS(toolchain[1]), false); err != nil {
		return fmt.Errorf("%w (Linux distributions move this file: build with Go's own archive)", err)
	}
	modules := slices.Sorted(maps.Keys(versions))
	dirs, err := goCommand(ctx, append([]string{"list", "-m", "-f", "{{.Path}} {{.Dir}}"}, modules...)...)
	if err != nil {
		return err
	}
	for _, line := range dirs {
		module, dir, _ := strings.Cut(line, " ")
		if dir == "" {
			return fmt.Errorf("the source of %s is missing: run go mod download", module)
		}
		if err := collect(text, versions[module], os.DirFS(dir), true); err != nil {
			return err
		}
	}
	_, err = text.WriteTo(out)
	return err
}

// linked returns MODULE@VERSION for each module that a program links, by the path that imports it.
func linked(programs []string) (map[string]string, error) {
	versions := map[string]string{}
	for _, program := range programs {
		info, err := buildinfo.ReadFile(program)
		if err != nil {
			return nil, err
		}
		for _, m := range info.Deps {
			source := cmp.Or(m.Replace, m)
			versions[m.Path] = source.Path + "@" + source.Version
		}
	}
	return versions, nil
}

// goCommand runs the go command, and returns the lines that it prints.
func goCommand(ctx context.Context, args ...string) ([]string, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s: %w", args[0], err)
	}
	return strings.Split(strings.TrimSuffix(string(out), "\n"), "\n"), nil
}

var (
	licenseFile = regexp.MustCompile(`(?i)(^|[-_.])(licen[sc]es?|unlicense|copying)($|[-_.])`)
	noticeFile  = regexp.MustCompile(`(?i)^(notices?|patents|copyright)($|[-_.])`)
	codeFile    = regexp.MustCompile(`\.(go|proto|sh|py|json|ya?ml|toml)$`)
)

// collect adds the licenses and notices in the source of a module to text. With nested, it also
// looks in subfolders, where modules keep the licenses of code that they have copied.
func collect(text *bytes.Buffer, module string, source fs.FS, nested bool) error {
	licensed := false
	err := fs.WalkDir(source, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || file == "." {
			return err
		}
		name := entry.Name()
		if entry.IsDir() {
			if !nested || name == "testdata" || strings.HasPrefix(name, ".") {
				return fs.SkipDir
			}
			return nil
		}
		isLicense := licenseFile.MatchString(name)
		if codeFile.MatchString(name) || !isLicense && !noticeFile.MatchString(name) {
			return nil
		}
		content, err := fs.ReadFile(source, file)
		if err != nil {
			return err
		}
		if isLicense && path.Dir(file) == "." {
			licensed = true
		}
		fmt.Fprintf(text, "\n======== %s: %s ========\n\n%s\n", module, file, content)
		return nil
	})
	if err != nil {
		return fmt.Errorf("read the source of %s: %w", module, err)
	}
	if !licensed {
		return fmt.Errorf("%s has no license file, so it can't be distributed", module)
	}
	return nil
}
