package e2e

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// BenchmarkFailover kills or stops the owner of a partition under load. The log ends in 100,000
// transactions or 100 MiB, which are not in the page cache. It reports medians, so run it with
// -benchtime 10x:
//
//	pause-ms     the longest append
//	detect-ms    from the signal until the partition has another owner in the metadata
//	takeover-ms  from then until it is open there; a server that is stopped serves for most of this time
func BenchmarkFailover(b *testing.B) {
	for _, size := range []int{512, 30 << 10} {
		for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
			b.Run(fmt.Sprintf("size=%d/server=%s", size, signal), func(b *testing.B) { benchmarkFailover(b, size, signal) })
		}
	}
}

func benchmarkFailover(b *testing.B, size int, signal syscall.Signal) {
	s := startServers(b, 1)
	load := s.load(16, size)
	load.goesOn(min(100_000, 100<<20/size))
	times := map[string][]time.Duration{}
	for b.Loop() {
		owner, _ := s.lastLogged("partition open")
		p := s.Servers[owner]
		uncache(b, filepath.Dir(p.Log()))
		load.goesOn(100)
		load.longest()
		began := time.Now()
		require.NoError(b, p.Signal(signal))
		eventually(b, p.Name+" has ended", func() bool { _, running := p.Pid(); return !running })
		load.goesOn(100)
		_, assigned := s.lastLogged("partitions are assigned")
		_, opened := s.lastLogged("partition open")
		for name, d := range map[string]time.Duration{"pause-ms": load.longest(), "detect-ms": assigned.Sub(began), "takeover-ms": opened.Sub(assigned)} {
			times[name] = append(times[name], d)
		}
		s.restart(p)
	}
	for name, all := range times {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2].Seconds()*1000, name)
	}
}

// lastLogged returns the server that has logged a message last, and when.
func (s *severalServers) lastLogged(message string) (server int, last time.Time) {
	line := regexp.MustCompile(`time=(\S+) level=INFO msg="` + message + `"`)
	for i, p := range s.Servers {
		text, err := os.ReadFile(p.Log())
		require.NoError(s.t, err)
		for _, found := range line.FindAllSubmatch(text, -1) {
			at, err := time.Parse(time.RFC3339Nano, string(found[1]))
			require.NoError(s.t, err)
			if at.After(last) {
				server, last = i, at
			}
		}
	}
	require.NotZero(s.t, last, message)
	return server, last
}

// uncache removes the files of a folder from the page cache. Files may vanish meanwhile.
func uncache(b *testing.B, dir string) {
	require.NoError(b, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		if f, err := os.Open(path); err == nil {
			require.NoError(b, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
			return f.Close()
		}
		return nil
	}))
}
