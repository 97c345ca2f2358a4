package docs

import (
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

const module = "github.com/waltz-log/waltz"

// The README works without a checkout: the go command fetches the module with Git.
func TestInstall(t *testing.T) {
	testrun.Long(t)
	r := newReader(t)
	r.useRepository()
	r.read(events(t, readme))

	command, err := buildinfo.ReadFile(filepath.Join(r.tools, "waltz"))
	require.NoError(t, err)
	require.NotEmpty(t, command.Main.Sum, "only a module that was fetched has a checksum")
	program, err := buildinfo.ReadFile(filepath.Join(r.folder, "credit", "credit"))
	require.NoError(t, err)
	require.Contains(t, program.Deps, &command.Main)
}

// useRepository lets the go command find the module in a Git repository of the work tree's files.
//
// The module cache is a temporary one, so that this version of the module does not stay on the
// machine. The user's cache is its proxy for all other modules, so it needs no network. With
// -trimpath, compiled packages don't depend on where that cache is. So the build cache has them
// from the last run, or from make dist, which compiles with the same flags. Only this module is
// compiled again, which is a third faster without inlining.
func (r *reader) useRepository() {
	r.inCheckout("go", "mod", "download")
	downloads := filepath.Join(r.inCheckout("go", "env", "GOMODCACHE"), "cache", "download")
	repository := r.TempDir()
	r.tools = r.TempDir()
	const date = "2026-01-01T00:00:00Z" // the same files are the same version, and are compiled once
	r.env = []string{
		"GIT_CONFIG_GLOBAL=" + os.DevNull, "GIT_CONFIG_NOSYSTEM=1", "GIT_ALLOW_PROTOCOL=file",
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://" + repository + ".insteadOf", "GIT_CONFIG_VALUE_0=https://" + module,
		"GIT_AUTHOR_DATE=" + date, "GIT_COMMITTER_DATE=" + date,
		"GOPRIVATE=" + module, "GONOPROXY=" + module, "GOPROXY=file://" + downloads, "GOMODCACHE=" + r.TempDir(),
		"GOFLAGS=-trimpath -gcflags=all=-dwarf=false '-gcflags=" + module + "/...=-dwarf=false -l' -modcacherw -ldflags=-w", "CGO_ENABLED=0",
	}
	r.inCheckout("git", "init", "--bare", "--initial-branch=main", repository)
	git := []string{"--git-dir=" + repository, "--work-tree=.", "-c", "user.name=test", "-c", "user.email=test@example.com"}
	r.inCheckout("git", append(git, "add", "--all")...)
	r.inCheckout("git", append(git, "commit", "--message=The work tree")...)
}

var (
	goInstall    = regexp.MustCompile(`go install ` + regexp.QuoteMeta(module) + `(\S+)@latest`)
	goModInit    = regexp.MustCompile(`go mod init .*`)
	goBuild      = regexp.MustCompile(`(?m)^(\w+=\S+ )*go (build|test)\b.*`)
	goBuildWaltz = regexp.MustCompile(`(?m)^go build .*-o "\$PWD" \./cmd/waltz$`)
)

// dryRunFirst replaces a match of goBuild. A workspace hides a forgotten go get, so a dry run goes without one.
const dryRunFirst = `GOWORK=off GOFLAGS="$$GOFLAGS -n" $0 &>/dev/null || { echo "a go get is missing" >&2; exit 1; }` + "\n$0"

// useCheckout gives the reader a clone in the folder waltz. The checkout stands in for the published
// module, because the build cache has its packages already.
func (r *reader) useCheckout() {
	checkout, err := filepath.Abs("..")
	require.NoError(r, err)
	require.NoError(r, os.Symlink(checkout, filepath.Join(r.folder, "waltz")))

	// With -trimpath, Go compiles a replaced module again, but not a module of the workspace.
	useLibrary := "go mod edit -require " + module + "@v0.0.0 -replace '" + module + "=" + checkout + "'\n" +
		"go work init . '" + checkout + "'"
	r.env = append(r.env, "GOWORK=auto")

	r.adapt = func(text string) string {
		text = strings.ReplaceAll(text, "go get "+module+"@latest\n", "go get "+module+"@v0.0.0\n")
		text = goInstall.ReplaceAllString(text, "go -C '"+checkout+"' install .$1")
		text = goBuildWaltz.ReplaceAllString(text, "cp '"+r.tools+"/waltz' .\n$0") // which saves linking it again
		text = goBuild.ReplaceAllString(text, dryRunFirst)
		return goModInit.ReplaceAllString(text, "$0\n"+useLibrary)
	}
}

// install brings these programs of the checkout up to date, before the pages run in parallel and share them.
// No page's go install or make build then rewrites a file that another page is running.
func install(t *testing.T, programs ...string) {
	r := newReader(t)
	if shared := os.Getenv("WALTZ_TEST_BIN"); shared != "" {
		for _, program := range programs { // Go does not link a program again if this copy is the same.
			r.inCheckout("cp", filepath.Join(shared, filepath.Base(program)), r.tools)
		}
	}
	r.inCheckout("go", append([]string{"install"}, programs...)...)
}

// inCheckout runs a program in the checkout, and returns what it prints.
func (r *reader) inCheckout(program string, args ...string) string {
	c := exec.CommandContext(r.Context(), program, args...)
	var logged strings.Builder
	c.Dir, c.Env, c.Stderr = "..", r.environment(), &logged
	out, err := c.Output()
	require.NoError(r, err, "%s: %s", c, &logged)
	return strings.TrimSpace(string(out))
}
