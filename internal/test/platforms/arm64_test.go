//go:build platforms

package platforms

import (
	"debug/elf"
	"debug/gosym"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestArm64(t *testing.T) {
	programs := []string{"./cmd/waltz", "./examples/ledger", "./examples/seats", "./examples/privacy", "./internal/test/platforms/meter"}
	amd := build(t, "linux", "amd64", programs...)
	arm := build(t, "linux", "arm64", programs...)
	arm.emulator = []string{"qemu-aarch64"}

	t.Run("seats", func(t *testing.T) {
		dir := folder(t, "customers.yaml", customersSink)
		sellSeats(t, arm, dir, "file://"+dir+"/seats-data/log", "dev")
		require.Contains(t, arm.run(t, dir, "seats", "history", "seats", "A1", "--dir", "seats-data"), "the table agrees with this history")
	})
	for _, pair := range [][2]platform{{amd, arm}, {arm, amd}} {
		from, to := pair[0], pair[1]
		t.Run("demo/"+from.name, func(t *testing.T) { auditDemo(t, from, to) })
		t.Run("keys/"+from.name, func(t *testing.T) { moveService(t, from, to) })
	}
	t.Run("copies", func(t *testing.T) { compareCopies(t, amd, arm) })
	t.Run("instructions", func(t *testing.T) {
		// These packages estimate durations, which differ between machines anyway.
		estimates := regexp.MustCompile(`^(admission|internal/lab|server/internal/replication)\b`)
		for _, program := range []string{"waltz", "ledger", "seats", "privacy"} {
			fused := fusedFiles(t, filepath.Join(arm.bin, program))
			require.Empty(t, slices.DeleteFunc(fused, estimates.MatchString), "write float64(x*y) + z in %s", program)
		}
		require.Contains(t, fusedFiles(t, filepath.Join(arm.bin, "meter")), "internal/test/platforms/meter/main.go")
	})
	t.Run("fused", func(t *testing.T) { findFusedCopy(t, amd, arm) })
}

// auditDemo runs the demo on one platform. The other platform audits its folder, and a restored backup of its log.
func auditDemo(t *testing.T, from, to platform) {
	dir := t.TempDir()
	from.run(t, dir, "ledger", "demo", "--dir", dir)
	from.run(t, dir, "waltz", "backup", "run", "--log", "file://"+dir+"/log", "--to", "backup")

	to.run(t, dir, "waltz", "restore", "--from", "backup", "--dir", "restored")

	to.run(t, dir, "ledger", "check", "--log", "file://"+dir+"/log", "--db", "sqlite://view.db")
	hwm := from.run(t, dir, "waltz", "log", "hwm", "--log", "file://"+dir+"/log")
	require.Equal(t, hwm, to.run(t, dir, "waltz", "log", "hwm", "--log", "file://"+dir+"/restored"))
}

// moveService continues a killed service on another platform. It needs the encryption keys of its personal
// data, its idempotency keys, and the keys of its index.
func moveService(t *testing.T, from, to platform) {
	const ann = `{"Name":"Ann","Email":"ann@example.com"}`
	dir := t.TempDir()
	first := from.serve(t, dir, "/readyz", "privacy", "dev", "--listen")
	position := first.post(t, "/users", "ann", ann)
	require.Contains(t, first.post(t, "/search?email=ann@example.com", "", ""), `"Name":"Ann"`)
	require.True(t, first.Kill())

	second := to.serve(t, dir, "/readyz", "privacy", "dev", "--listen")

	require.Contains(t, second.post(t, "/search?email=ann@example.com", "", ""), `"Name":"Ann"`)
	require.Contains(t, second.post(t, "/users", "ann", ann), strings.Trim(position, "{}\n"))
	_, err := second.call(t.Context(), "POST", "/users", "another", ann)
	require.ErrorContains(t, err, "409")
	require.NoError(t, second.Stop(t.Context(), syscall.SIGTERM))
	to.run(t, dir, "privacy", "verify", "--dir", "privacy-data")
}

// cancelling is a reading whose amount is 0, unless the multiplication is fused with the addition.
const cancelling = `{"Meter":"zero","Units":0.1,"Price":10,"Fee":-1}`

const billsSink = `
sink: bills
source:
  kinds:
    read: { Meter: text, Units: float64, Price: float64, Fee: float64 }
views:
  - table: bill
    key: { meter: d.Meter }
    set:
      units: d.Units
      price: d.Price
      amount: d.Units * d.Price + d.Fee
      cents: int(d.Units * d.Price * 100.0)
      exact: decimal(d.Units * d.Price, 6)
      converted: double(decimal(d.Price, 9))
      printed: string(d.Units * d.Price - d.Fee)
derived:
  - view: total
    materialized: true
    sql: SELECT units, sum(units * price + amount) AS summed, avg(amount) AS mean FROM bill GROUP BY units
`

// startCopy starts the service meter, with a database of its own and the log that all copies in the folder share.
func startCopy(t *testing.T, p platform, dir string) server {
	t.Setenv("WALTZ_SITE", p.name)
	return p.serve(t, dir, "/readyz", "meter", "--log", "file://"+dir+"/log", "--db", database(p), "--listen")
}

func database(p platform) string { return "sqlite://" + p.name + ".db" }

func compare(dir string, a, b platform) []string {
	return []string{"service", "compare", "--log", "file://" + dir + "/log", "--db", database(a), "--db", database(b)}
}

// compareCopies demands the same floats on both platforms, from an apply function, a sink's rules and reports.
func compareCopies(t *testing.T, amd, arm platform) {
	const readings = 200
	dir := folder(t, "bills.yaml", billsSink)
	copies := []server{startCopy(t, amd, dir), startCopy(t, arm, dir)}
	random := rand.New(rand.NewPCG(1, 2))

	copies[0].post(t, "/readings", "", cancelling)
	for i := range readings {
		reading := fmt.Sprintf(`{"Meter":"m%d","Units":%d.1,"Price":%v,"Fee":%v}`, i, i%10, random.Float64()*100, random.NormFloat64())
		copies[i%2].post(t, "/readings", "", reading)
	}

	require.Equal(t, copies[0].await(t, "/totals"), copies[1].await(t, "/totals"))
	require.Contains(t, arm.run(t, dir, "waltz", compare(dir, amd, arm)...), fmt.Sprintf("%d rows compared, 0 different", readings+1))

	var exports []string
	for _, p := range []platform{amd, arm} {
		db := "sqlite://sink_" + p.name + ".db"
		caughtUp := fmt.Sprintf("/v1/reports/bills/total?after=0:%d", readings)
		p.serve(t, dir, caughtUp, "waltz", "sink", "run", "bills.yaml", "--log", "file://"+dir+"/log", "--db", db, "--http-listen")
		rows := p.run(t, dir, "waltz", "sink", "export", "bills.yaml", "--table", "bill", "--db", db)
		totals := p.run(t, dir, "waltz", "sink", "export", "bills.yaml", "--table", "total", "--db", db)
		exports = append(exports, rows+totals)
	}
	require.Contains(t, exports[0], "\nzero,0.1,10,0,")
	require.Equal(t, exports[0], exports[1])
}

// findFusedCopy shows that an apply function needs the conversion, and that Waltz reports the copies without it.
func findFusedCopy(t *testing.T, amd, arm platform) {
	t.Setenv("METER_FUSE", "1")
	dir := t.TempDir()
	plain := startCopy(t, amd, dir)
	fused := startCopy(t, arm, dir)

	plain.post(t, "/readings", "", cancelling)

	require.Contains(t, plain.await(t, "/bills/zero"), `"Amount":0}`)
	require.Contains(t, fused.await(t, "/bills/zero"), `"Amount":5.551115123125783e-17}`)
	out, err := amd.try(t, dir, "waltz", compare(dir, amd, arm)...)
	require.Error(t, err, out)
	require.Contains(t, out, "1 row compared, 1 different")
}

// fusedFiles returns our source files for which a program for arm64 has FMADD, FMSUB, FNMADD or FNMSUB.
func fusedFiles(t *testing.T, program string) (files []string) {
	const (
		instructionBytes = 4
		fusedOpcode      = 0x1f // the highest byte of these four instructions
	)
	file, err := elf.Open(program)
	require.NoError(t, err)
	defer file.Close()
	text := file.Section(".text")
	code, err := text.Data()
	require.NoError(t, err)
	lines, err := file.Section(".gopclntab").Data()
	require.NoError(t, err)
	table, err := gosym.NewTable(nil, gosym.NewLineTable(lines, text.Addr))
	require.NoError(t, err)

	for at := 0; at+instructionBytes <= len(code); at += instructionBytes {
		if code[at+instructionBytes-1] != fusedOpcode {
			continue
		}
		source, _, _ := table.PCToLine(text.Addr + uint64(at))
		if own, is := strings.CutPrefix(source, "github.com/waltz-log/waltz/"); is {
			files = append(files, own)
		}
	}
	return files
}
