package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

type certsFlags struct {
	dir     string
	hosts   []string
	apps    []string
	gateway bool
	days    int
}

func newCerts() *command {
	var flags certsFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "certs",
		Short: "Make certificates and a policy for a trial",
		Long: `Make certificates and a policy for a trial. The folder gets a new authority (ca.pem and
ca.key), policy.yaml, and NAME.pem and NAME.key for each of these:

  server    waltz server run and waltz dev; a member of the cluster
  storage   waltz storage run; it calls nobody, so it has no role
  admin     the operator, who may also read and append
  app       an application, which reads and appends; --app names others
  reader    sinks and backups, which only read
  gateway   only with --gateway: waltz gateway, which reads, appends and shows the cluster

Start each process with its certificate, and with --policy. Give a machine only the keys
that it uses. No process needs ca.key. The command replaces no file.

In production, take certificates from your own authority, and write their names into the
policy.`,
		Example: `  waltz certs --dir /var/tmp/waltz-tls
  waltz certs --dir tls --host 10.0.0.1,10.0.0.2,10.0.0.3 --app billing,shop`,
		Args: cobra.NoArgs,
	})
	f := cmd.Flags()
	f.StringVar(&flags.dir, "dir", "", "folder for the files; it is created if it does not exist")
	f.StringSliceVar(&flags.hosts, "host", nil, "names and IP addresses at which servers and storage nodes are reached; localhost, 127.0.0.1 and ::1 always count")
	f.StringSliceVar(&flags.apps, "app", []string{"app"}, "names of the applications")
	f.BoolVar(&flags.gateway, "gateway", false, "also make a certificate for waltz gateway, with the names of --host")
	f.IntVar(&flags.days, "days", 365, "days until the certificates expire")
	need(cmd, "dir")
	return cmd
}

// certsResult is what certs prints.
type certsResult struct {
	CA           string       `json:"ca"`
	Policy       string       `json:"policy"`
	Expires      time.Time    `json:"expires"`
	Certificates []trialParty `json:"certificates"`
}

// trialParty is somebody who gets a certificate.
type trialParty struct {
	Name  string   `json:"name"` // in the certificate and in the policy
	Roles []string `json:"roles"`
	Cert  string   `json:"cert"`
	Key   string   `json:"key"`

	hosts []string
}

func (flags *certsFlags) run(_ context.Context, cmd *invocation, _ []string) error {
	if safeurl.IsAddress(flags.dir) {
		return usagef("--dir %q: want a folder", safeurl.Show(flags.dir))
	}
	if flags.days < 1 || flags.days > 3650 {
		return usagef("--days %d: want 1 to 3650", flags.days)
	}
	parties, err := flags.trialParties()
	if err != nil {
		return err
	}
	r := certsResult{
		CA: filepath.Join(flags.dir, "ca.pem"), Policy: filepath.Join(flags.dir, "policy.yaml"),
		Expires: time.Now().UTC().AddDate(0, 0, flags.days).Truncate(time.Second), Certificates: parties,
	}
	files, err := r.files()
	if err != nil {
		return err
	}
	if err := createFiles(flags.dir, files); err != nil {
		return err
	}
	return printResult(cmd, r, r.print)
}

var hostName = regexp.MustCompile(`^(\*\.)?[a-zA-Z0-9_][a-zA-Z0-9_-]{0,62}(\.[a-zA-Z0-9_][a-zA-Z0-9_-]{0,62})*$`)

// trialParties returns those who get a certificate, as the flags say.
func (flags *certsFlags) trialParties() ([]trialParty, error) {
	var all []trialParty
	add := func(file, name string, hosts []string, roles ...string) {
		file = filepath.Join(flags.dir, file)
		all = append(all, trialParty{Name: name, Roles: append([]string{}, roles...), Cert: file + ".pem", Key: file + ".key", hosts: hosts})
	}
	hosts := slices.Compact(slices.Sorted(slices.Values(append(flags.hosts, "localhost", "127.0.0.1", "::1"))))
	add("server", "waltz-server", hosts, "member")
	add("storage", "waltz-storage", hosts)
	add("admin", "waltz-admin", nil, "admin", "read", "append")
	add("reader", "waltz-reader", nil, "read")
	if flags.gateway {
		add("gateway", "waltz-gateway", hosts, "admin", "read", "append")
	}
	named := func(name string) bool {
		return slices.ContainsFunc(all, func(p trialParty) bool { return strings.EqualFold(p.Name, name) })
	}
	for _, app := range flags.apps {
		if !hostName.MatchString(app) || app[0] == '*' || len(app) > 64 || net.ParseIP(app) != nil {
			return nil, usagef("--app %q: want a name of up to 64 letters, digits, '-', '_' and '.'", safeurl.Show(app))
		}
		if named(app) || named("waltz-"+app) || strings.EqualFold(app, "ca") {
			return nil, usagef("--app %q: another certificate has this name; choose another one", app)
		}
		add(app, app, nil, "read", "append")
	}
	for _, host := range hosts {
		if net.ParseIP(host) == nil && !hostName.MatchString(host) {
			return nil, usagef("--host %q: want a name or an IP address, without a port", safeurl.Show(host))
		}
		if named(host) && !strings.EqualFold(host, all[1].Name) {
			return nil, usagef("--host %q: the policy has this name, so all storage nodes would get its roles; use another name of the host", host)
		}
	}
	return all, nil
}

// newFile is a file to be created.
type newFile struct {
	name string
	text []byte
	mode fs.FileMode
}

// files makes the certificates and the policy.
func (r *certsResult) files() ([]newFile, error) {
	ca, err := secure.NewAuthority("Waltz trial authority", r.Expires)
	if err != nil {
		return nil, err
	}
	files := []newFile{{r.CA, ca.Cert, 0o644}, {strings.TrimSuffix(r.CA, "pem") + "key", ca.Key, 0o600}}
	policy := []byte(`# The roles of each name that a certificate may have. Everything else is denied.
# read and append take all, or partitions such as [0, 4-7]. Changes count without a restart.
certificates:
`)
	for _, p := range r.Certificates {
		issued, err := ca.Issue(p.Name, p.hosts...)
		if err != nil {
			return nil, fmt.Errorf("make %s: %w", p.Cert, err)
		}
		files = append(files, newFile{p.Cert, issued.Cert, 0o644}, newFile{p.Key, issued.Key, 0o600})
		if len(p.Roles) > 0 {
			policy = fmt.Appendf(policy, "  %s:\n", p.Name)
		}
		for _, role := range p.Roles {
			value := "true"
			if role == "read" || role == "append" {
				value = "all"
			}
			policy = fmt.Appendf(policy, "    %s: %s\n", role, value)
		}
	}
	return append(files, newFile{r.Policy, policy, 0o644}), nil
}

// createFiles creates all files in a folder, or none.
func createFiles(dir string, files []newFile) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for i, f := range files {
		err := f.create()
		if err == nil {
			continue
		}
		if errors.Is(err, fs.ErrExist) {
			err = fmt.Errorf("%s exists already, and nothing was changed: name another --dir, or remove the old files", f.name)
		}
		for _, made := range files[:i] {
			err = errors.Join(err, os.Remove(made.name))
		}
		return err
	}
	return nil
}

func (f newFile) create() error {
	out, err := os.OpenFile(f.name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, f.mode)
	if err != nil {
		return err
	}
	_, err = out.Write(f.text)
	if err = errors.Join(err, out.Close()); err != nil {
		return errors.Join(err, os.Remove(f.name))
	}
	return nil
}

func (r *certsResult) print(out io.Writer) error {
	w := newTable(out)
	fmt.Fprintln(w, "NAME\tROLES\tTLS-CERT\tTLS-KEY")
	for _, p := range r.Certificates {
		roles := cmp.Or(strings.Join(p.Roles, ", "), "none")
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", p.Name, roles, p.Cert, p.Key)
	}
	fmt.Fprintf(w, "\nAll need --tls-ca %s. Servers and storage nodes also need --policy %s.\n", r.CA, r.Policy)
	return w.Flush()
}
