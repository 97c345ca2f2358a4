package reads

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/lab/bench/delay"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

var (
	servers  dbtest.Servers
	commands testrun.Programs
)

func TestMain(m *testing.M) {
	code := servers.Run(m)
	commands.Remove()
	os.Exit(code)
}

// The places of the log.
const (
	direct  = "direct"  // with the tables in PostgreSQL, and listen=auto
	relay   = "relay"   // likewise, with the relay
	mariaDB = "mariadb" // in waltz dev, with the tables in MariaDB
)

// setting describes a site.
type setting struct {
	place      string
	partitions int
	roundTrip  time.Duration
	report     bool
	owners     int64 // how many have records
}

// site is two instances of the service with all records. The first one has started first, so it owns the log.
type site struct {
	setting
	b         *testing.B
	database  string // without the delay
	server    string // the address of waltz dev, or ""
	dialer    delay.Dialer
	instances instances
}

func newSite(b *testing.B, at setting) *site {
	s := &site{setting: at, b: b}
	s.dialer.Delay = at.roundTrip
	if at.place == mariaDB {
		s.database = servers.MariaDB(b).NewDatabase(b)
		s.startServer()
	} else {
		s.database = servers.PostgreSQL(b).NewDatabase(b)
	}
	s.startInstance()
	s.startInstance()

	ctx := b.Context()
	require.NoError(b, parallel.Each(ctx, int(at.owners), 16, func(ctx context.Context, owner int) error {
		_, err := s.instances[0].Decide(ctx, "", func(d *service.Decision) error { return d.Put(loaded{int64(owner)}) })
		return err
	}))
	require.NoError(b, s.instances.catchUp(ctx))

	// The records fit into the memory, as they fit into the database's cache.
	require.NoError(b, parallel.Each(ctx, 2*int(at.owners), 16, func(ctx context.Context, n int) error {
		_, err := s.instances.read(ctx, n%2, list, int64(n/2*perOwner))
		return err
	}))
	if at.place == direct {
		poll.Eventually(b, func() bool { return s.dialer.Connections() > 0 }, time.Minute, 10*time.Millisecond)
	}
	return s
}

func (s *site) startServer() {
	command, err := commands.Path("./cmd/waltz", testrun.ProgramFlags()...)
	require.NoError(s.b, err)
	log, err := localcluster.New(localcluster.Options{Dir: s.b.TempDir(), Waltz: command, Layout: localcluster.Dev, Partitions: s.partitions, Temporary: true})
	require.NoError(s.b, err)

	s.b.Cleanup(func() { require.NoError(s.b, log.Stop()) })
	require.NoError(s.b, log.Start(s.b.Context()))
	s.server = strings.TrimPrefix(log.Address, "waltz://")
}

// delayed returns a new address of the database, with the delay. Users of different addresses share no connections.
func (s *site) delayed() string {
	u, err := url.Parse(s.database)
	require.NoError(s.b, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(s.b, err)

	s.b.Cleanup(delay.Relay(l, u.Host, s.roundTrip))
	u.Host = l.Addr().String()
	return u.String()
}

func (s *site) options() service.Options {
	address := s.delayed()
	o := service.Options{Name: "records", ForwardRequests: true, RequestMax: time.Minute, Logger: slog.New(slog.DiscardHandler)}
	if s.place == mariaDB {
		o.Database = mysql.At(address)
		o.Log = "delayed://"
		o.Schemes = []waltz.Scheme{{Name: "delayed", Open: func(context.Context, *url.URL) (waltz.Transport, error) {
			return waltz.Transport{Addresses: []string{s.server}, Dial: s.dialer.Dial}, nil
		}}}
		return o
	}

	log := pglog.Options{}
	log.Server.Dial = s.dialer.Dial
	o.Schemes = []waltz.Scheme{pglog.NewScheme(log)}
	o.Database = postgres.At(address)
	o.Log = fmt.Sprint(address, "&partitions=", s.partitions)
	if s.place == direct {
		o.Log += "&listen=auto&advertise=127.0.0.1"
	}
	return o
}

func (s *site) startInstance() {
	all := slices.Clone(events)
	if s.report {
		all = append(all, totals.Event())
	}
	instance, err := service.Open(s.b.Context(), s.options(), all...)
	require.NoError(s.b, err)

	s.b.Cleanup(parallel.Start(context.Background(), func(ctx context.Context) {
		if err := instance.Run(ctx); err != nil {
			s.b.Error(err)
		}
	}))
	poll.Eventually(s.b, func() bool { return instance.Check(s.b.Context()) == nil }, time.Minute, 10*time.Millisecond)
	s.instances = append(s.instances, instance)
}
