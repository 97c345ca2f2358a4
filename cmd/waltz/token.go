package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/atomicfile"
	"github.com/waltz-log/waltz/internal/rpc/policy"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
)

type tokenFlags struct {
	options policy.Token
	addTo   string
	file    string
}

func newToken() *command {
	var flags tokenFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "token",
		Short: "Make a token for the HTTP interface and the console",
		Long: `Make a token for the HTTP interface and the console. The token goes into a new file that
only you can read. Its hash and its roles are added to the policy file, which is created
if it does not exist. A gateway that runs with this policy takes the token after about a
second. To revoke a token, remove its line from the policy file.

A program sends the token in the header Authorization: Bearer TOKEN. A browser asks for a
user and a password: the password is the token, and the user does not matter.`,
		Example: `  waltz token --name shop --read all --append 0,4-7 --add-to /var/tmp/policy.yaml --file /var/tmp/shop.token
  waltz token --name page --reports 'seats/taken,sales/*' --add-to policy.yaml --file page.token
  waltz token --name operator --read all --admin --add-to policy.yaml --file operator.token`,
		Args: cobra.NoArgs,
	})
	f := cmd.Flags()
	f.StringVar(&flags.options.Name, "name", "", "name of the token in the policy and in log output")
	f.StringSliceVar(&flags.options.Read, "read", nil, "partitions that it may read: all, or some such as 0,4-7")
	f.StringSliceVar(&flags.options.Append, "append", nil, "partitions to which it may append: all, or some such as 0,4-7")
	f.StringSliceVar(&flags.options.Reports, "reports", nil, "reports that it may read: all, or some such as seats/taken,sales/*")
	f.BoolVar(&flags.options.Admin, "admin", false, "it may see the cluster and the views in the console")
	f.StringVar(&flags.addTo, "add-to", "", "policy file that gets the hash and the roles")
	f.StringVar(&flags.file, "file", "", "new file for the token")
	need(cmd, "name", "add-to", "file")
	return cmd
}

// tokenResult is what token prints.
type tokenResult struct {
	Name   string `json:"name"`
	File   string `json:"file"`
	Policy string `json:"policy"`
	SHA256 string `json:"sha256"`
}

func (flags *tokenFlags) run(_ context.Context, cmd *invocation, _ []string) error {
	t, err := flags.tokenFromFlags()
	if err != nil {
		return err
	}
	r := tokenResult{Name: t.Name, File: flags.file, Policy: flags.addTo}
	if safeurl.IsAddress(r.File) || safeurl.IsAddress(r.Policy) || filepath.Clean(r.File) == filepath.Clean(r.Policy) {
		return usagef("--file and --add-to: want the names of two files")
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(r.File), 0o755), os.MkdirAll(filepath.Dir(r.Policy), 0o755)); err != nil {
		return err
	}
	var secret string
	secret, t.Hash = policy.NewToken()
	r.SHA256 = t.Hash
	err = newFile{r.File, []byte(secret + "\n"), 0o600}.create()
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s exists already, and nothing was changed: name another --file", r.File)
	} else if err != nil {
		return err
	}
	if err := rewritePolicy(r.Policy, func(text []byte) ([]byte, error) { return t.AddTo(r.Policy, text) }); err != nil {
		if atomicfile.FailedAt(err) == atomicfile.SyncFolder { // the policy has the token
			return err
		}
		return errors.Join(err, os.Remove(r.File))
	}
	return printObject(cmd, r)
}

func (flags *tokenFlags) tokenFromFlags() (t policy.Token, _ error) {
	t = flags.options
	if !hostName.MatchString(t.Name) || t.Name[0] == '*' || len(t.Name) > 64 {
		return t, usagef("--name %q: want up to 64 letters, digits, '-', '_' and '.'", safeurl.Show(t.Name))
	}
	for flag, partitions := range map[string][]string{"read": t.Read, "append": t.Append} {
		for i, p := range partitions {
			if partitions[i] = strings.TrimSpace(p); !policy.NamesPartitions(partitions[i]) {
				return t, usagef("--%s %q: want all, or partitions such as 0,4-7", flag, safeurl.Show(p))
			}
		}
	}
	for i, report := range t.Reports {
		if t.Reports[i] = strings.TrimSpace(report); !policy.NamesReports(t.Reports[i]) {
			return t, usagef("--reports %q: want all, or reports such as seats/taken,sales/*", safeurl.Show(report))
		}
	}
	if len(t.Read) == 0 && len(t.Append) == 0 && len(t.Reports) == 0 && !t.Admin {
		return t, usagef("a token needs a role: add --read, --append, --reports or --admin")
	}
	return t, nil
}

// rewritePolicy changes a policy file in one step, so that neither a crash nor a process that
// follows the file sees half of it. The new file is also a lock against a second command.
func rewritePolicy(name string, change func(text []byte) ([]byte, error)) error {
	if target, err := filepath.EvalSymlinks(name); err == nil {
		name = target
	}
	next, err := os.OpenFile(name+".new", os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("another command is changing %s: try again; if none runs, remove %[1]s.new", name)
	} else if err != nil {
		return err
	}
	return atomicfile.Replace(next, name, func(io.Writer) error { return writeChanged(next, name, change) })
}

// writeChanged writes the changed text of the file old, which need not exist, into next.
func writeChanged(next *os.File, old string, change func(text []byte) ([]byte, error)) error {
	var text []byte
	info, err := os.Stat(old)
	if err == nil {
		text, err = yamlfile.ReadFile(old)
		err = errors.Join(err, atomicfile.Inherit(next, info))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if text, err = change(text); err != nil {
		return err
	}
	_, err = next.Write(text)
	return err
}
