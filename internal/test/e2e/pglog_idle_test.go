package e2e

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// meter is a proxy that counts the traffic of PostgreSQL.
type meter struct {
	address                     string
	statements, answered, asked atomic.Int64 // the last two count bytes
}

// Write counts what a client sends.
func (m *meter) Write(sent []byte) (int, error) {
	m.asked.Add(int64(len(sent)))
	return len(sent), nil
}

// take returns the statements a second and the GB a month of each instance, since the last call.
func (m *meter) take(instances int, period time.Duration) (statements, answered, asked float64) {
	const gigabytesAMonth = 30 * 24 * 3600 / 1e9
	rate := func(n *atomic.Int64) float64 { return float64(n.Swap(0)) / float64(instances) / period.Seconds() }
	return rate(&m.statements), rate(&m.answered) * gigabytesAMonth, rate(&m.asked) * gigabytesAMonth
}

// startMetered starts instances of examples/seats, and books a seat for each partition at each.
func startMetered(t testing.TB, address string, instances, partitions int) *meter {
	m := newMeter(t, fmt.Sprint(address, "&partitions=", partitions))
	for n := range instances {
		i := seatsOn(t, m.address, m.address)
		for seat := range partitions {
			require.Equal(t, http.StatusOK, bookSeat(t, i, fmt.Sprint(n, "-", seat), 1))
		}
	}
	return m
}

func newMeter(t testing.TB, address string) *meter {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })

	u, err := url.Parse(address)
	require.NoError(t, err)
	server := u.Host
	u.Host = listener.Addr().String()

	m := &meter{address: u.String()}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go m.forward(client, server)
		}
	}()
	return m
}

func (m *meter) forward(client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	go func() {
		io.Copy(server, io.TeeReader(client, m))
		server.Close()
	}()

	answers := bufio.NewReader(io.TeeReader(server, client))
	for header, err := answers.Peek(5); err == nil; header, err = answers.Peek(5) {
		if header[0] == 'C' { // CommandComplete
			m.statements.Add(1)
		}
		size, _ := answers.Discard(1 + int(binary.BigEndian.Uint32(header[1:])))
		m.answered.Add(int64(size))
	}
}

func TestIdleInstancesAskLittleOfPostgreSQL(t *testing.T) {
	testrun.Long(t)
	const instances, period = 2, 5 * time.Second
	server := dbtest.PostgreSQL(t)

	for partitions, direct := range map[int]string{1: "", 2: "&listen=auto&advertise=127.0.0.1", 16: ""} {
		t.Run(fmt.Sprint("partitions=", partitions, direct), func(t *testing.T) {
			t.Parallel()
			m := startMetered(t, server.NewDatabase(t)+direct, instances, partitions)

			// The first periods still have the work of the start.
			poll.Eventually(t, func() bool {
				statements, gigabytes, _ := m.take(instances, period)
				t.Logf("each instance: %.1f statements a second, %.1f GB a month", statements, gigabytes)
				return statements > 0 && statements <= 10 && gigabytes <= 2.5
			}, time.Minute, period)
		})
	}
}

// BenchmarkIdle measures whole minutes, so it includes the rarer jobs that the test's short periods can miss.
func BenchmarkIdle(b *testing.B) {
	server := dbtest.PostgreSQL(b)
	pooler := dbtest.PgBouncer(b, server, "transaction")

	for _, c := range []struct {
		name                  string
		through               *dbtest.Server
		instances, partitions int
	}{{"two", server, 2, 1}, {"partitions", server, 2, 16}, {"pooled-one", pooler, 1, 1}, {"pooled-two", pooler, 2, 1}} {
		b.Run(c.name, func(b *testing.B) {
			database, err := url.Parse(server.NewDatabase(b))
			require.NoError(b, err)
			m := startMetered(b, c.through.URL(path.Base(database.Path)), c.instances, c.partitions)

			minutes := time.NewTicker(time.Minute)
			defer minutes.Stop()
			<-minutes.C // the first one has the work of the start
			m.take(c.instances, time.Minute)
			for b.Loop() {
				<-minutes.C
			}

			statements, answered, asked := m.take(c.instances, b.Elapsed())
			b.ReportMetric(statements, "statements/s")
			b.ReportMetric(answered, "GB-from/month")
			b.ReportMetric(asked, "GB-to/month")
		})
	}
}
