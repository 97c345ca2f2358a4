//go:build platforms

package platforms

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// underWine builds the programs for Windows, and gives them a Windows of their own.
func underWine(t *testing.T, folders ...string) platform {
	p := build(t, "windows", "amd64", folders...)
	p.suffix = ".exe"
	p.emulator = []string{"wine"}
	t.Setenv("WINEPREFIX", t.TempDir())
	t.Setenv("WINEDEBUG", "-all")
	t.Setenv("WINEDLLOVERRIDES", "mscoree,mshtml=") // or Wine offers to download .NET and a browser

	control := func(program string, args ...string) {
		cmd := exec.Command(program, args...)
		cmd.Dir = "/" // Wine does not see the checkout
		require.NoError(t, cmd.Run(), "%s", cmd)
	}

	// The server stays between programs, so none of them gets the messages of Wine's start.
	control("wineserver", "--persistent")
	t.Cleanup(func() {
		control("wineserver", "--kill") // only the server of this WINEPREFIX
		control("wineserver", "--wait")
	})
	control("wine", "wineboot")
	return p
}

// onDrive returns the path under which Wine shows a file of this machine.
func onDrive(path string) string { return "Z:" + strings.ReplaceAll(path, "/", `\`) }

func TestWindows(t *testing.T) {
	windows := underWine(t, "./cmd/waltz", "./examples/ledger", "./examples/seats")

	t.Run("files", func(t *testing.T) {
		windows.compile(t, "test", "-c", "-vet=off", "./internal/base/vfs")
		out := windows.run(t, t.TempDir(), "vfs.test", "-test.v", "-test.run", "BothBehaveAlike|OpenFiles|TestLock|TestSpace")
		require.Contains(t, out, "PASS: TestOpenFilesCanBeRenamedAndRemoved")
	})
	t.Run("waltz dev", func(t *testing.T) { killDev(t, windows) })
	t.Run("seats dev", func(t *testing.T) {
		dir := t.TempDir()
		seats := windows.serve(t, dir, "/readyz", "seats", "dev", "--listen")
		seats.post(t, "/bookings", "", `{"Seat":"A1","Customer":17}`)
		require.True(t, seats.Kill())

		require.Contains(t, windows.run(t, dir, "seats", "history", "seats", "A1", "--dir", "seats-data"), "the table agrees with this history")
		windows.run(t, dir, "seats", "verify", "--dir", "seats-data")
	})
	t.Run("seats", func(t *testing.T) {
		// Wine has no Unix sockets, so the sink reaches the service's log over TCP.
		dir := folder(t, "customers.yaml", customersSink)
		address := dbtest.FreeAddress(t)
		log := "file:///Z:" + dir + "/log?listen=" + address
		sellSeats(t, windows, dir, "waltz://"+address, "--log", log, "--db", "sqlite:///Z:"+dir+"/seats.db")
	})
	t.Run("demo", func(t *testing.T) {
		dir := t.TempDir()
		windows.run(t, dir, "ledger", "demo", "--dir", "bank")
		windows.run(t, dir, "ledger", "balances", "--db", "sqlite://bank/view.db")
	})
	t.Run("addresses", func(t *testing.T) {
		// A shell on Windows expands "file://$PWD/log" to this form.
		dir := filepath.Join(t.TempDir(), "my files")
		log := "file://" + onDrive(dir) + "/log"
		dev := windows.serve(t, "/", "/v1/partitions/0", "waltz", "dev", "--dir", onDrive(dir+"/log"), "--listen", dbtest.FreeAddress(t), "--http-listen")
		require.True(t, dev.Kill())

		windows.run(t, "/", "waltz", "log", "append", "--log", log, "hello")
		windows.run(t, "/", "waltz", "migrate", "up", "--db", "sqlite://"+onDrive(dir)+"/view.db")
		windows.run(t, "/", "waltz", "backup", "run", "--log", log, "--to", "file:///Z:"+dir+"/backup")
		windows.run(t, "/", "waltz", "restore", "--from", onDrive(dir+"/backup"), "--dir", onDrive(dir+"/restored"))

		require.FileExists(t, dir+"/view.db")
		require.Contains(t, windows.run(t, "/", "waltz", "log", "read", "--log", "file:///Z:"+dir+"/restored"), "hello")
	})
}

// killDev demands that waltz dev locks its folder, and that a kill frees the lock and loses no transaction.
func killDev(t *testing.T, p platform) {
	dir := t.TempDir()
	address := dbtest.FreeAddress(t)
	start := func() server {
		return p.serve(t, dir, "/v1/partitions/0", "waltz", "dev", "--dir", "log", "--listen", address, "--http-listen")
	}
	dev := start()
	p.run(t, dir, "waltz", "log", "append", "--log", "waltz://"+address, "before")
	out, err := p.try(t, dir, "waltz", "dev", "--dir", "log", "--listen", dbtest.FreeAddress(t))
	require.Error(t, err)
	require.Contains(t, out, "(waltz.exe, since")

	require.True(t, dev.Kill())
	start()

	p.run(t, dir, "waltz", "log", "append", "--log", "waltz://"+address, "after")
	require.Regexp(t, `(?s)before.*after`, p.run(t, dir, "waltz", "log", "read", "--log", "waltz://"+address))
}
