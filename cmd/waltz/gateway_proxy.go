package main

import (
	"errors"
	"os"
	"strings"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/gateway/access"
	"github.com/waltz-log/waltz/internal/gateway/ticket"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

// addProxyFlags adds the flags for proxies and browsers.
func (flags *httpFlags) addProxyFlags(cmd *command) {
	f := cmd.Flags()
	f.BoolVar(&flags.behindProxy, "behind-proxy", false, "a proxy ends TLS: take tokens over plain HTTP, unless --http-tls-cert is set; needs --policy")
	f.StringSliceVar(&flags.trustedProxy, "trusted-proxy", nil, "addresses or networks of the proxies whose X-Forwarded-For names the caller; needs --behind-proxy (default: none)")
	f.StringVar(&flags.publicAddress, "public-url", "", "URL at which callers reach the gateway through a proxy, such as https://ops.example.com/waltz")
	f.StringSliceVar(&flags.allowOrigin, "allow-origin", nil, "origins whose web pages may call /v1/ (CORS), such as https://app.example.com (default: none)")
	f.StringVar(&flags.ticketKey, "ticket-key", "", "file with a secret of 32 bytes or more that signs the tickets of feeds; give all gateways the same (default: a ticket works only in the process that made it)")
	f.BoolVar(&flags.httpHealth, "http-health", false, "answer /healthz on --http-listen without credentials (default: only with --behind-proxy, or without --policy)")
	f.BoolVar(&flags.httpGzip, "http-gzip", false, "compress answers over HTTP, except feeds")
	config.Check(f.Lookup("public-url"), orEmpty(func(text string) error {
		_, err := access.ParsePublicURL(text)
		return err
	}))
	config.Check(f.Lookup("ticket-key"), checkFileName)
}

// publicURL returns --public-url, or the zero value. The flag has checked it.
func (flags *httpFlags) publicURL() access.PublicURL {
	u, _ := access.ParsePublicURL(flags.publicAddress)
	return u
}

// parseEach reads the values of a flag that takes a list.
func parseEach[T any](flag string, texts []string, parse func(string) (T, error)) ([]T, error) {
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
func (flags *httpFlags) checkProxyFlags(cmd *invocation) error {
	hasPolicy := cmd.process.policy != ""
	_, errOrigins := parseEach("allow-origin", flags.allowOrigin, access.ParseOrigin)
	proxies, errProxies := parseEach("trusted-proxy", flags.trustedProxy, access.ParseProxy)
	switch {
	case errOrigins != nil || errProxies != nil:
		return errors.Join(errOrigins, errProxies)
	case flags.behindProxy && !hasPolicy:
		return usagef("--behind-proxy needs --policy, or everybody who reaches the proxy could read and append; waltz token makes one")
	case !flags.publicURL().IsLocal() && !hasPolicy:
		return usagef("--public-url needs --policy unless its host is localhost, or everybody who reaches it could read and append; waltz token makes one")
	case len(proxies) > 0 && !flags.behindProxy:
		return usagef("--trusted-proxy needs --behind-proxy")
	case flags.behindProxy && flags.ownTLS.CA != "":
		return usagef("--http-tls-ca has no effect with --behind-proxy, where only tokens are accepted: leave it out")
	}
	return nil
}

// checkNoProxyFlags refuses flags that would have no effect without --http-listen. A variable may be
// meant for another command.
func checkNoProxyFlags(cmd *invocation) error {
	for _, name := range []string{"behind-proxy", "trusted-proxy", "public-url", "allow-origin", "ticket-key"} {
		f := cmd.flagSet.Lookup(name)
		if f.Value.String() != f.DefValue && os.Getenv(config.Variable(name)) == "" {
			return usagef("--%s needs --http-listen", name)
		}
	}
	return nil
}

// proxyOptions puts the flags into o. checkProxyFlags has checked them.
func (flags *httpFlags) proxyOptions(o *access.Options) (err error) {
	o.BehindProxy = flags.behindProxy
	o.PublicURL = flags.publicURL()
	o.Origins, _ = parseEach("allow-origin", flags.allowOrigin, access.ParseOrigin)
	o.Proxies, _ = parseEach("trusted-proxy", flags.trustedProxy, access.ParseProxy)
	o.Health = flags.httpHealth
	o.Gzip = flags.httpGzip
	if file := flags.ticketKey; file != "" {
		if o.TicketKey, err = ticket.LoadKey(file); err != nil {
			return usagef("--ticket-key: %w", err)
		}
	}
	return nil
}
