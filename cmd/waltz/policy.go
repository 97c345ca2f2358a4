package main

import (
	"errors"
	"io/fs"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/rpc/policy"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/waltz"
)

// policyFlag adds --policy.
func policyFlag(cmd *command) {
	cmd.Flags().StringVar(&cmd.process.policy, "policy", "", "YAML file with the roles of certificates and tokens; changes apply without a restart (default: all may do everything)")
	config.Check(cmd.Flag("policy"), checkFileName)
}

// checkFileName refuses an address, because an error about the file would show its password.
func checkFileName(file string) error {
	if safeurl.IsAddress(file) {
		return errors.New("want the name of a file")
	}
	return nil
}

// checkPolicy returns an error if the file of --policy can't be used. A process calls it before
// it creates anything.
func checkPolicy(cmd *invocation) error {
	if cmd.process.policy == "" {
		return nil
	}
	if cmd.path == "waltz sink run" && !cmd.given("http-listen") { // WALTZ_POLICY may be meant for another command
		return nil
	}
	if cmd.has("listen") && cmd.tls == (waltz.TLS{}) { // checkHTTP has the rule for a gateway
		return usagef("--policy needs --tls-ca, --tls-cert and --tls-key: waltz certs makes them for a trial")
	}
	_, err := policy.Load(cmd.process.policy, nil)
	if err == nil || config.Printing(cmd.flagSet) && errors.Is(err, fs.ErrNotExist) { // it may be made later, like the certificates
		return nil
	}
	return usagef("--policy: %w", err)
}
