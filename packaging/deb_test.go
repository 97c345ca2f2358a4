package packaging

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// layout describes a package, in the form of nfpm.yaml.
type layout struct {
	Contents []struct{ Src, Dst, Type string }
	Scripts  map[string]string
}

// pack builds the Debian package that a file like nfpm.yaml describes. What make dist would have
// built is an empty script in it.
func pack(t *testing.T, description, version string) (deb string) {
	var l layout
	require.NoError(t, yaml.Unmarshal([]byte(read(t, description)), &l))
	root := t.TempDir()
	write := func(file, text string, mode os.FileMode) {
		require.NoError(t, os.MkdirAll(filepath.Dir(root+file), 0o755))
		require.NoError(t, os.WriteFile(root+file, []byte(text), mode))
	}
	var conffiles strings.Builder
	for _, c := range l.Contents {
		switch {
		case c.Type == "dir":
			require.NoError(t, os.MkdirAll(root+c.Dst, 0o755))
		case strings.HasPrefix(c.Src, "dist/"):
			write(c.Dst, "#!/bin/sh\n", 0o755)
		case strings.HasSuffix(c.Dst, "/"):
			for _, file := range glob(t, "../"+c.Src) {
				write(c.Dst+filepath.Base(file), read(t, file), 0o644)
				if strings.HasPrefix(c.Type, "config") {
					conffiles.WriteString(c.Dst + filepath.Base(file) + "\n")
				}
			}
		default:
			write(c.Dst, read(t, "../"+c.Src), 0o755)
		}
	}
	for _, script := range l.Scripts {
		write("/DEBIAN/"+filepath.Base(script), read(t, "../"+script), 0o755)
	}
	write("/DEBIAN/conffiles", conffiles.String(), 0o644)
	write("/DEBIAN/control", "Package: waltz\nArchitecture: all\nMaintainer: test\nDescription: test\nVersion: "+version+"\n", 0o644)
	deb = filepath.Join(t.TempDir(), "waltz.deb")
	run(t, root, "sh", "-c", `chmod -R go+rX . && dpkg-deb --root-owner-group -Znone --build . "$0"`, deb)
	return deb
}

// installs runs the scripts in testdata/install on a package. Each has a mount namespace, in which
// dpkg and adduser change only temporary folders.
func installs(t *testing.T, deb string) {
	old := pack(t, "testdata/shared-user/nfpm.yaml", "0~1")
	unshare := []string{"unshare", "--mount"}
	if os.Geteuid() != 0 {
		unshare = append(unshare, "--map-auto", "--map-root-user")
	}
	for _, script := range glob(t, "testdata/install/*.sh") {
		t.Run(filepath.Base(script), func(t *testing.T) {
			t.Parallel()
			words := append([]string{}, unshare...)
			run(t, ".", append(words, "bash", "testdata/machine.sh", t.TempDir(), old, deb, script)...)
		})
	}
}

func TestPackageInstallsAndUpgrades(t *testing.T) {
	testrun.NeedsMounts(t)
	testrun.NeedsProgram(t, "dpkg")
	installs(t, pack(t, "nfpm.yaml", "2"))
}
