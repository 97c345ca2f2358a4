package mysql

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/primary"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

// scheme is the scheme of addresses.
const scheme = "mysql"

// IsURL reports whether addr begins with "mysql:" or "mariadb:". Such an address is for this
// package, even if it has mistakes.
func IsURL(addr string) bool {
	name, _, found := strings.Cut(addr, ":")
	return found && (strings.EqualFold(name, scheme) || strings.EqualFold(name, "mariadb"))
}

// pinned are the parameters that must have a certain value, and why.
var pinned = map[string]struct {
	values []string
	why    string
}{
	"clientFoundRows":       {yes, "a row that was found and already held its values must count, or a lease that is renewed looks lost"},
	"interpolateParams":     {yes, "without it each statement takes three round trips"},
	"multiStatements":       {no, "the text of a handler could hold a COMMIT, so only Waltz joins statements"},
	"parseTime":             {yes, "times are time.Time"},
	"loc":                   {[]string{"UTC"}, "times in the database are UTC"},
	"time_zone":             {[]string{"'+00:00'", "+00:00"}, "times in the database are UTC"},
	"rejectReadOnly":        {yes, "after a failover, connections to the old server must be closed"},
	"autocommit":            {yes, "Waltz begins and ends SQL transactions itself"},
	"charset":               {[]string{"utf8mb4"}, "others can't hold every text"},
	"maxAllowedPacket":      {[]string{"0"}, "the server is asked"},
	"transaction_isolation": {[]string{"'READ-COMMITTED'", "READ-COMMITTED"}, "it is enough, because the appliers of a partition take turns"},
	"tx_isolation":          {[]string{"'READ-COMMITTED'", "READ-COMMITTED"}, "it is enough, because the appliers of a partition take turns"},
	"allowAllFiles":         {no, "a server could ask for any file of this machine"},
	"columnsWithAlias":      {no, "the names of columns must not begin with the name of the table"},
}

var (
	yes = []string{"true", "1", "TRUE", "True"}
	no  = []string{"false", "0", "FALSE", "False"}
)

// passed are the parameters that the driver gets unchanged.
var passed = []string{
	"tls", "timeout", "readTimeout", "writeTimeout", "collation", "allowCleartextPasswords", "allowNativePasswords",
	"serverPubKey", "connectionAttributes", "compress",
}

// unneeded are parameters that providers print for other clients, and that mean nothing here.
var unneeded = []string{"reconnect", "connection_limit", "pool_timeout"}

// connectTimeout limits connecting, unless the address has its own limit.
const connectTimeout = 10 * time.Second

// address is a parsed address: the driver's configuration and the settings of a
// session.
type address struct {
	login
	config  *driver.Config
	session session

	singleStatements bool // the address says multiStatements=false

	text string       // address without the password, for errors
	log  *slog.Logger // nil: slog's default

	checkPeriod  time.Duration // see [primary.Options.Period]
	total        int           // see [connlimit.Share]
	work         int           // what a view adds to the limit; 0: as many as its pools can use
	passwordFile string
}

// session has the settings that each connection makes.
type session struct {
	mode     string // sql_mode
	lockWait int    // seconds
	idle     int    // seconds; 0: see idleSeconds
}

// strictMode is the default sql_mode. With it, data that does not fit is an error,
// and is never shortened or rounded. The guard of an upsert needs that for all tables.
const strictMode = "STRICT_TRANS_TABLES,STRICT_ALL_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE,ERROR_FOR_DIVISION_BY_ZERO,NO_ENGINE_SUBSTITUTION"

// isDriverForm reports whether an address looks like user:password@tcp(host)/database. The URL parser's advice to
// escape characters would not help there.
func isDriverForm(addr string) bool {
	return !strings.Contains(addr, "://") || strings.Contains(addr, "@tcp(") || strings.Contains(addr, "@unix(")
}

// parse parses mysql://user:password@host:port/database?parameters. Its error lists
// all mistakes.
func parse(addr string) (*address, error) {
	u, err := safeurl.Parse(addr)
	if err != nil && !isDriverForm(addr) {
		return nil, fmt.Errorf("address of a database: %w", err)
	}
	if err != nil || !IsURL(addr) || u.Opaque != "" {
		return nil, fmt.Errorf("address of a database: it must be written as %s://user:password@host:port/database", scheme)
	}
	if strings.Contains(u.Host, ",") {
		return nil, errors.New("address of a database: it has several servers: want one")
	}
	a := &address{text: safeurl.Text(u), session: session{mode: strictMode, lockWait: 10}, checkPeriod: primary.PeriodDefault}
	a.url = addr
	q := u.Query()
	name := strings.TrimPrefix(u.Path, "/")
	wrong := a.parameters(q, hostPort(u))
	if name == "" || strings.Contains(name, "/") {
		wrong = append(wrong, fmt.Errorf("%q is not the name of a database: want %s://user:password@host:port/database", name, scheme))
	}
	if len(wrong) > 0 {
		return nil, fmt.Errorf("database %q: %w", a.text, errors.Join(wrong...))
	}
	a.config.DBName = name
	a.config.User = u.User.Username()
	a.config.Passwd, _ = u.User.Password()
	if path := q.Get("socket"); path != "" {
		a.config.Net, a.config.Addr = "unix", path
	}
	return a, a.pin()
}

func hostPort(u *url.URL) string {
	host := cmp.Or(u.Hostname(), "127.0.0.1")
	port := cmp.Or(u.Port(), "3306")
	return net.JoinHostPort(host, port)
}

// parameters reads the parameters of an address, and returns all mistakes.
func (a *address) parameters(q url.Values, hostPort string) (wrong []error) {
	dsn := url.Values{}
	var secure ssl
	for _, name := range slices.Sorted(maps.Keys(q)) {
		value := q.Get(name)
		switch pin, is := pinned[name]; {
		case len(q[name]) > 1:
			wrong = append(wrong, fmt.Errorf("%s is given %d times", name, len(q[name])))
		case is && !slices.Contains(pin.values, value):
			wrong = append(wrong, fmt.Errorf("%s=%s: leave it out, or write %s=%s: %s", name, value, name, pin.values[0], pin.why))
		case name == "multiStatements":
			a.singleStatements = true
		case is || name == "socket" || slices.Contains(unneeded, name):
		case name == primary.PeriodParameter:
			period, err := primary.ParsePeriod(value)
			a.checkPeriod = period
			wrong = append(wrong, err)
		case name == connlimit.Parameter:
			total, err := connlimit.Parse(value)
			a.total = total
			wrong = append(wrong, err)
		case name == connlimit.PasswordParameter:
			a.passwordFile = value
		case slices.Contains(passed, name):
			dsn.Set(name, value)
		default:
			aboutTLS, err := secure.set(name, value)
			if !aboutTLS {
				err = a.session.set(name, value)
			}
			wrong = append(wrong, err)
		}
	}
	if c := q.Get("collation"); c != "" && !strings.HasPrefix(c, "utf8mb4_") {
		wrong = append(wrong, fmt.Errorf("collation=%s: want one of utf8mb4's: others can't hold every text", c))
	}
	// The driver takes the name that the server's certificate must have from this text.
	config, err := driver.ParseDSN("tcp(" + hostPort + ")/?" + dsn.Encode())
	if err == nil {
		host, _, _ := net.SplitHostPort(hostPort)
		err = secure.apply(config, host, q.Get("socket") != "")
	}
	a.config, wrong = config, append(wrong, err)
	return slices.DeleteFunc(wrong, func(err error) bool { return err == nil })
}

// set sets a session variable.
func (s *session) set(name, value string) error {
	switch name {
	case "sql_mode":
		mode := strings.ToUpper(strings.Trim(value, "' "))
		if err := checkMode(mode); err != nil {
			return fmt.Errorf("sql_mode=%s: %w", value, err)
		}
		s.mode = mode
		if !strings.Contains(mode, "STRICT_ALL_TABLES") { // see strictMode
			s.mode += ",STRICT_ALL_TABLES"
		}
		return nil
	case "innodb_lock_wait_timeout":
		return seconds(name, value, &s.lockWait)
	case "idle_timeout":
		return seconds(name, value, &s.idle)
	}
	return fmt.Errorf("unknown parameter %s", name) // without its value, which may be a password
}

func seconds(name, value string, to *int) error {
	n := 0
	if _, err := fmt.Sscanf(value, "%d", &n); err != nil || n < 1 || n > 3600 || fmt.Sprint(n) != value {
		return fmt.Errorf("%s=%s: want 1 to 3600 seconds", name, value)
	}
	*to = n
	return nil
}

// checkMode refuses an sql_mode that would change data, or for which this package
// does not write literals correctly.
func checkMode(mode string) error {
	modes := strings.Split(mode, ",")
	if !slices.Contains(modes, "STRICT_TRANS_TABLES") && !slices.Contains(modes, "STRICT_ALL_TABLES") && !slices.Contains(modes, "TRADITIONAL") {
		return errors.New("add STRICT_TRANS_TABLES: data that does not fit must be an error, not cut to fit")
	}
	if slices.Contains(modes, "NO_BACKSLASH_ESCAPES") {
		return errors.New("leave out NO_BACKSLASH_ESCAPES: values are written with backslashes")
	}
	if strings.ContainsAny(mode, "'\\\"") {
		return errors.New("want names of modes, separated by commas")
	}
	return nil
}

// pin sets the parameters that have only one value.
func (a *address) pin() error {
	c := a.config
	c.ClientFoundRows, c.InterpolateParams, c.MultiStatements, c.ParseTime = true, true, false, true
	c.Loc, c.RejectReadOnly, c.MaxAllowedPacket = time.UTC, true, 0
	c.AllowAllFiles, c.ColumnsWithAlias, c.CheckConnLiveness = false, false, true
	c.Logger = &driver.NopLogger{} // the driver returns the same as an error
	c.Timeout = cmp.Or(c.Timeout, connectTimeout)
	_, invalid := driver.NewConnector(c)
	if err := cmp.Or(invalid, c.Apply(driver.Charset("utf8mb4", c.Collation))); err != nil {
		return fmt.Errorf("database %q: %w", a.text, err)
	}
	return nil
}
