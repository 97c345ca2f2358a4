//go:build dist

package packaging

import (
	"context"
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

const platform = runtime.GOOS + "_" + runtime.GOARCH

// made returns the files in dist/ whose names end in a text.
func made(t *testing.T, end string) []string {
	t.Helper()
	dist, err := filepath.Abs("../dist")
	require.NoError(t, err)
	files, err := filepath.Glob(filepath.Join(dist, "waltz_*"+end))
	require.NoError(t, err)
	require.NotEmpty(t, files, "run make dist")
	return files
}

func TestChecksums(t *testing.T) {
	checked := run(t, "../dist", "sha256sum", "--check", "checksums.txt")
	for _, file := range made(t, "") {
		require.Contains(t, checked, filepath.Base(file)+": OK")
	}
}

// hasLicenses demands that a file has the licenses of Go, and of each module that programs link.
func hasLicenses(t *testing.T, file string, programs ...string) {
	text := read(t, file)
	require.True(t, strings.Contains(text, ": NOTICE"))
	for _, program := range programs {
		info, err := buildinfo.ReadFile(program)
		require.NoError(t, err)
		require.True(t, strings.Contains(text, "Go "+info.GoVersion+": LICENSE"))
		for _, m := range info.Deps {
			require.True(t, strings.Contains(text, m.Path+"@"+m.Version+": "), m.Path)
		}
	}
}

func TestPackageHasLicenses(t *testing.T) {
	root := t.TempDir()
	run(t, root, "dpkg-deb", "--extract", made(t, platform+".deb")[0], root)
	hasLicenses(t, root+"/usr/share/doc/waltz/THIRD_PARTY_LICENSES", root+"/usr/bin/waltz")
}

func TestBuiltPackageInstallsAndUpgrades(t *testing.T) { installs(t, made(t, platform+".deb")[0]) }

// Otherwise apt would take the upgrade from a -dev build to its release for a downgrade.
func TestThePackageOfADevBuildSortsBeforeItsRelease(t *testing.T) {
	got := run(t, ".", "dpkg-deb", "--field", made(t, platform+".deb")[0], "Version")

	require.Equal(t, strings.Replace(version.Number, "-dev", "~dev", 1), strings.TrimSpace(got))
}

func TestArchive(t *testing.T) {
	archive, dir := made(t, platform+".tar.gz")[0], t.TempDir()
	run(t, dir, "tar", "-xf", archive, "--strip-components=1")
	require.FileExists(t, filepath.Join(dir, "LICENSE"))
	hasLicenses(t, filepath.Join(dir, "THIRD_PARTY_LICENSES"), filepath.Join(dir, "waltz"), filepath.Join(dir, "ledger"))
	require.Equal(t, "waltz_"+version.Number+"_"+platform+".tar.gz", filepath.Base(archive))
	require.Contains(t, run(t, dir, "./waltz", "version"), "v"+version.Number+"\n")
	run(t, dir, "./ledger", "demo", "--transfers", "200")
}

// installed is the Debian package, unpacked into a folder.
type installed struct {
	*testing.T
	root  string
	moved *strings.Replacer // moves paths into the folder, and addresses to free ports
}

func unpack(t *testing.T) *installed {
	root := t.TempDir()
	run(t, root, "dpkg-deb", "--extract", made(t, platform+".deb")[0], root)
	pairs := []string{"127.0.0.1:2181", dbtest.ZooKeeper(t).Addr()}
	for _, folder := range []string{"/usr/bin/", "/etc/waltz/", "/var/lib/waltz/", "/var/lib/waltz-backup/"} {
		pairs = append(pairs, folder, root+folder)
	}
	for _, port := range []int{7171, 7172, 7180, 7181, 7272, 7273, 7373, 7474} {
		pairs = append(pairs, process.Address(port), dbtest.FreeAddress(t))
	}
	p := &installed{t, root, strings.NewReplacer(pairs...)}
	files, err := filepath.Glob(root + "/etc/waltz/*.yaml")
	require.NoError(t, err)
	for _, file := range files {
		p.write(strings.TrimPrefix(file, root), read(t, file))
	}
	for _, unit := range services(t) {
		require.NoError(t, os.MkdirAll(root+"/var/lib/"+setting(t, unit, "StateDirectory"), 0o750)) // as systemd does
	}
	return p
}

func (p *installed) write(file, text string) {
	require.NoError(p, os.WriteFile(p.root+file, []byte(p.moved.Replace(text)), 0o600))
}

func (p *installed) words(line string) []string { return strings.Fields(p.moved.Replace(line)) }

// command returns the command of a unit.
func (p *installed) command(unit string) []string {
	return p.words(setting(p.T, p.root+"/usr/lib/systemd/system/"+unit, "ExecStart"))
}

// start runs the command of a unit. The function stops it as systemd does.
func (p *installed) start(unit string) (stop func()) {
	words := p.command(unit)
	log := filepath.Join(p.root, unit+".log")
	child, err := process.Start(exec.Command(words[0], words[1:]...), process.Options{Log: log, Orphan: syscall.SIGKILL})
	require.NoError(p, err)
	p.Cleanup(func() {
		if child.Kill(); p.Failed() {
			p.Logf("%s: %s", unit, process.Tail(log, 20))
		}
	})
	return func() {
		require.NoError(p, child.Stop(p.Context(), syscall.SIGTERM))
		require.Zero(p, child.State().ExitCode(), unit)
	}
}

// fillsATable appends to the log, and waits until the unit for sinks has put that into a table.
func (p *installed) fillsATable() {
	p.write("/etc/waltz/sinks/seats.yaml", `sink: seats
source: { log: "waltz://127.0.0.1:7171", record: { customer: text(20) } }
target: sqlite:///var/lib/waltz/sink/reports.db
views: [{ table: customers, key: { customer: d.customer }, count: seats }]
`)
	for _, customer := range []string{"a", "b", "a"} {
		run(p.T, "/", p.words(`/usr/bin/waltz log append --timeout 1m --log waltz://127.0.0.1:7171 {"customer":"`+customer+`"}`)...)
	}
	defer p.start("waltz-sink.service")()
	ctx, cancel := context.WithTimeout(p.Context(), time.Minute)
	defer cancel()
	export := p.words("/usr/bin/waltz sink export /etc/waltz/sinks/seats.yaml")
	require.NoError(p, process.Until(ctx, nil, func(ctx context.Context) error {
		if out, _ := exec.CommandContext(ctx, export[0], export[1:]...).CombinedOutput(); string(out) != "customer,seats\na,2\nb,1\n" {
			return fmt.Errorf("the table has %q", out)
		}
		return nil
	}))
}

func TestPackageRunsALogAndASink(t *testing.T) {
	p := unpack(t)
	defer p.start("waltz.service")()
	p.fillsATable()
	defer p.start("waltz-gateway.service")()
	require.Contains(t, run(t, "/", p.words("curl -sS --retry 60 --retry-delay 1 --retry-connrefused http://127.0.0.1:7180/v1/partitions/0")...), `"high_water_mark":2`)
}

func TestPackageBacksUpAndVerifies(t *testing.T) {
	p := unpack(t)
	defer p.start("waltz.service")()
	run(t, "/", p.words("/usr/bin/waltz log append --timeout 1m --log waltz://127.0.0.1:7171 hello")...)
	defer p.start("waltz-backup.service")()
	metrics := p.words("curl -sS http://127.0.0.1:7474/metrics")
	require.Eventually(t, func() bool {
		out, _ := exec.CommandContext(t.Context(), metrics[0], metrics[1:]...).Output()
		return strings.Contains(string(out), "\nwaltz_backup_transactions 1\n")
	}, time.Minute, 50*time.Millisecond)
	const never = "\nwaltz_backup_verification_timestamp_seconds 0\n"
	require.Contains(t, run(t, "/", metrics...), never)
	run(t, "/", p.command("waltz-backup-verify.service")...)
	require.NotContains(t, run(t, "/", metrics...), never)
}

func TestPackageRunsACluster(t *testing.T) {
	p := unpack(t)
	run(t, "/", p.words("/usr/bin/waltz certs --dir /etc/waltz/tls")...)
	run(t, "/", p.words("/usr/bin/waltz cluster create --zk 127.0.0.1:2181 --storage s1=127.0.0.1:7272"+
		" --tls-ca /etc/waltz/tls/ca.pem --tls-cert /etc/waltz/tls/admin.pem --tls-key /etc/waltz/tls/admin.key")...)
	defer p.start("waltz-storage.service")()
	defer p.start("waltz-server.service")()
	for variable, file := range map[string]string{"WALTZ_TLS_CA": "ca.pem", "WALTZ_TLS_CERT": "app.pem", "WALTZ_TLS_KEY": "app.key"} {
		t.Setenv(variable, p.root+"/etc/waltz/tls/"+file)
	}
	p.fillsATable()
	status := p.words("/usr/bin/waltz cluster status --server 127.0.0.1:7171")
	out, _ := exec.CommandContext(t.Context(), status[0], status[1:]...).CombinedOutput()
	require.Contains(t, string(out), "permission denied: the certificate for app lacks the role admin")
}

// An upgrade must not overwrite what the operator has set.
func TestConfigurationIsKept(t *testing.T) {
	kept := run(t, "/", "dpkg-deb", "--info", made(t, platform+".deb")[0], "conffiles")
	require.ElementsMatch(t, []string{"/etc/waltz/backup.yaml", "/etc/waltz/gateway.yaml", "/etc/waltz/log.yaml", "/etc/waltz/server.yaml", "/etc/waltz/sink.yaml", "/etc/waltz/storage.yaml"}, strings.Fields(kept))
}

// No container runs here. But waltz accepts each command of the compose file.
func TestComposeCommands(t *testing.T) {
	var file struct {
		Services map[string]struct {
			Command     string
			Environment map[string]string
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(read(t, "compose.yaml")), &file))
	commands := 0
	for name, s := range file.Services {
		if s.Command != "" {
			env := "env WALTZ_TRUST_NETWORK=" + s.Environment["WALTZ_TRUST_NETWORK"]
			require.Contains(t, run(t, ".", strings.Fields(env+" ../dist/"+platform+"/waltz "+s.Command+" --print-config")...), "name: "+name)
			commands++
		}
	}
	require.Equal(t, 6, commands)
}
