package main

import (
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/gateway/access"
	"github.com/waltz-log/waltz/internal/gateway/ticket"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

// proxyFlags are the flags for proxies and browsers, for waltz gateway and waltz dev.
func proxyFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.Bool("behind-proxy", false, "a proxy ends TLS: take tokens over plain HTTP, unless --http-tls-cert is set; needs --policy")
	f.StringSlice("trusted-proxy", nil, "addresses or networks of the proxies whose X-Forwarded-For names the caller; needs --behind-proxy (default: none)")
	f.String("public-url", "", "URL at which callers reach the gateway through a proxy, such as https://ops.example.com/waltz")
	f.StringSlice("allow-origin", nil, "origins whose web pages may call /v1/ (CORS), such as https://app.example.com (default: none)")
	f.String("ticket-key", "", "file with a secret of 32 bytes or more that signs the tickets of feeds; give all gateways the same (default: a ticket works only in the process that made it)")
	f.Bool("http-health", false, "answer /healthz on --http-listen without credentials (default: only with --behind-proxy, or without --policy)")
	f.Bool("http-gzip", false, "compress answers over HTTP, except feeds")
	config.Check(f.Lookup("public-url"), orEmpty(func(text string) error {
		_, err := access.ParsePublicURL(text)
		return err
	}))
	config.Check(f.Lookup("ticket-key"), func(file string) error {
		if safeurl.IsAddress(file) {
			return errors.New("want the name of a file")
		}
		return nil
	})
}

func isBehindProxy(cmd *cobra.Command) bool {
	is, _ := cmd.Flags().GetBool("behind-proxy")
	return is
}

// publicURL returns --public-url, or the zero value. The flag has checked it.
func publicURL(cmd *cobra.Command) access.PublicURL {
	u, _ := access.ParsePublicURL(cmd.Flag("public-url").Value.String())
	return u
}

// parseEach reads the values of a flag that takes a list.
func parseEach[T any](cmd *cobra.Command, flag string, parse func(string) (T, error)) ([]T, error) {
	texts, _ := cmd.Flags().GetStringSlice(flag)
	var all []T
	for _, text := range texts {
		value, err := parse(strings.TrimSpace(text))
		if err != nil {
			return nil, usagef("--%s %q: %w", flag, safeurl.Show(text), err)
		}
		all = append(all, value)
	}
	return all, nil
}

// checkProxyFlags refuses wrong values, and flags that would open a gateway without credentials to a
// proxy's callers.
func checkProxyFlags(cmd *cobra.Command) error {
	hasPolicy := cmd.Flag("policy").Value.String() != ""
	_, errOrigins := parseEach(cmd, "allow-origin", access.ParseOrigin)
	proxies, errProxies := parseEach(cmd, "trusted-proxy", access.ParseProxy)
	switch {
	case errOrigins != nil || errProxies != nil:
		return errors.Join(errOrigins, errProxies)
	case isBehindProxy(cmd) && !hasPolicy:
		return usagef("--behind-proxy needs --policy, or everybody who reaches the proxy could read and append; waltz token makes one")
	case !publicURL(cmd).IsLocal() && !hasPolicy:
		return usagef("--public-url needs --policy unless its host is localhost, or everybody who reaches it could read and append; waltz token makes one")
	case len(proxies) > 0 && !isBehindProxy(cmd):
		return usagef("--trusted-proxy needs --behind-proxy")
	case isBehindProxy(cmd) && ownHTTPTLS(cmd).CA != "":
		return usagef("--http-tls-ca has no effect with --behind-proxy, where only tokens are accepted: leave it out")
	}
	return nil
}

// checkNoProxyFlags refuses flags that would have no effect without --http-listen. A variable may be
// meant for another command.
func checkNoProxyFlags(cmd *cobra.Command) error {
	for _, name := range []string{"behind-proxy", "trusted-proxy", "public-url", "allow-origin", "ticket-key"} {
		unset := slices.Contains([]string{"", "[]", "false"}, cmd.Flag(name).Value.String())
		if !unset && os.Getenv(config.Variable(name)) == "" {
			return usagef("--%s needs --http-listen", name)
		}
	}
	return nil
}

// proxyOptions puts the flags into o. [checkProxyFlags] has checked them.
func proxyOptions(cmd *cobra.Command, o *access.Options) (err error) {
	o.BehindProxy = isBehindProxy(cmd)
	o.PublicURL = publicURL(cmd)
	o.Origins, _ = parseEach(cmd, "allow-origin", access.ParseOrigin)
	o.Proxies, _ = parseEach(cmd, "trusted-proxy", access.ParseProxy)
	o.Health, _ = cmd.Flags().GetBool("http-health")
	o.Gzip, _ = cmd.Flags().GetBool("http-gzip")
	if file := cmd.Flag("ticket-key").Value.String(); file != "" {
		if o.TicketKey, err = ticket.LoadKey(file); err != nil {
			return usagef("--ticket-key: %w", err)
		}
	}
	return nil
}
