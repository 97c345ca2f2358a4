package main

import (
	"errors"
	"io/fs"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/rpc/guard"
	"github.com/waltz-log/waltz/internal/rpc/policy"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/waltz"
)

// policyFlag adds --policy.
func policyFlag(cmd *cobra.Command) {
	cmd.Flags().String("policy", "", "YAML file with the roles of certificates and tokens; changes apply without a restart (default: all may do everything)")
	config.Check(cmd.Flag("policy"), func(file string) error {
		if safeurl.IsAddress(file) {
			return errors.New("want the name of a file")
		}
		return nil
	})
}

// checkPolicy returns an error if the file of --policy can't be used. A process calls it before
// it creates anything.
func checkPolicy(cmd *cobra.Command) error {
	f := cmd.Flag("policy")
	if f == nil || f.Value.String() == "" {
		return nil
	}
	if cmd.Flag("listen") != nil && tlsFiles(cmd) == (waltz.TLS{}) { // checkHTTP has the rule for a gateway
		return usagef("--policy needs --tls-ca, --tls-cert and --tls-key: waltz certs makes them for a trial")
	}
	_, err := policy.Load(f.Value.String(), nil)
	if err == nil || config.Printing(cmd.Flags()) && errors.Is(err, fs.ErrNotExist) { // it may be made later, like the certificates
		return nil
	}
	return usagef("--policy: %w", err)
}

// newGuard returns the guard of the process, with the policy that the flags name.
func newGuard(cmd *cobra.Command) (*guard.Guard, error) {
	log, err := logger(cmd)
	if err != nil {
		return nil, err
	}
	g, err := guard.New(cmd.Flag("policy").Value.String(), log)
	if err != nil {
		return nil, usagef("--policy: %w", err)
	}
	return g, nil
}
