package testrun

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const sampleTests = `package sample

import ("os/exec"; "testing"; "` + module + `/internal/test/testrun")

func TestServer(t *testing.T) { testrun.NeedsServer(t, "PostgreSQL") }
func TestMounts(t *testing.T) { testrun.NeedsMounts(t) }
func TestGit(t *testing.T) { testrun.NeedsBuildTools(t) }
func TestGuarantees(t *testing.T) { t.Run("case", TestServer) }
func TestSlow(t *testing.T) {
	testrun.Long(t)
	for _, name := range []string{"a", "ab"} { t.Run(name, func(t *testing.T) { testrun.Long(t) }) }
}

func TestChild(t *testing.T) {
	var programs testrun.Programs
	defer programs.Remove()
	file, err := programs.Path("./cmd/waltz")
	if err == nil { err = exec.Command(file).Run() }
	if err != nil { t.Fatal(err) }
}
`

// enterSample changes into a small module with a copy of this package and of the scripts.
func enterSample(t *testing.T) {
	Long(t)
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir+"/internal/test/testrun", os.DirFS(".")))
	require.NoError(t, os.CopyFS(dir+"/scripts", os.DirFS("../../../scripts")))
	t.Chdir(dir)

	write(t, "go.mod", "module "+module+"\ngo 1.27\n")
	write(t, "sample/sample_test.go", sampleTests)
	write(t, "cmd/waltz/main.go", "package main\nfunc main() {}\n")
	write(t, "examples/ledger/main.go", "package main\nfunc main() {}\n")

	t.Setenv("GOFLAGS", strings.ReplaceAll(os.Getenv("GOFLAGS"), "-count=1", ""))
	t.Setenv(binVariable, "")
	t.Setenv("RACE", "0")
}

func write(t *testing.T, file, text string) {
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
	require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
}

// outputOf returns what a command prints, which also tells whether its tests have passed.
func outputOf(t *testing.T, command string) string {
	out, _ := exec.CommandContext(t.Context(), "bash", "-c", command).CombinedOutput()
	return string(out)
}

func TestNeedsDecideWhatIsSkipped(t *testing.T) {
	enterSample(t)
	skipLine := regexp.MustCompile(`--- SKIP: Test(\S+)`)

	for command, want := range map[string][]string{
		"go test":                   nil,
		"go test -short":            {"Server", "Mounts", "Git", "Guarantees/case", "Slow"},
		"WALTZ_SKIP_LONG=1 go test": {"Mounts", "Slow"},

		"WALTZ_SKIP_LONG=1 WALTZ_TEST_QUICK=1 go test": {"Server", "Mounts", "Slow"},
	} {
		out := outputOf(t, command+" -vet=off -v -skip Child ./sample")

		var skipped []string
		for _, match := range skipLine.FindAllStringSubmatch(out, -1) {
			skipped = append(skipped, match[1])
		}
		require.Contains(t, out, "\nPASS\n", command)
		require.Equal(t, want, skipped, command)
	}
}

func TestAResultIsCachedUntilTheChildProgramChanges(t *testing.T) {
	for name, prepare := range map[string]string{
		"built by the test":  "",
		"shared":             `WALTZ_TEST_BIN=$(scripts/test-programs.sh)`,
		"outside the module": `go build -o ../outside/ ./cmd/waltz && WALTZ_TEST_BIN=${PWD%/*}/outside`,
	} {
		t.Run(name, func(t *testing.T) {
			enterSample(t)
			command := prepare + " scripts/test.sh -run Child ./sample"

			require.Regexp(t, `^ok`, outputOf(t, command))
			write(t, ".git/index", "")
			require.Contains(t, outputOf(t, command), "(cached)")

			write(t, "cmd/waltz/main.go", "package main\nfunc main() { panic(1) }\n")
			require.Contains(t, outputOf(t, command), "--- FAIL: TestChild")
		})
	}
}
