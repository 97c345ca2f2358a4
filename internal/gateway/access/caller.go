package access

import (
	"net"
	"net/http"
	"strings"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/rpc/policy"
	"github.com/waltz-log/waltz/internal/rpc/secure"
)

// admit finds out who sends a request, and counts it against that caller's rate. Without a
// policy, and without credentials that have a role, a caller is an IP address.
func (g *gate) admit(answer http.Header, r *http.Request) (c policy.Caller, refusal *problem.Problem) {
	table := g.strangers
	key, _, _ := net.SplitHostPort(r.RemoteAddr)
	if g.policy != nil {
		p := g.policy.Policy()
		if c, refusal = identify(p, r); refusal == nil && p.Allows(c, policy.Need{Roles: policy.Any}) {
			table, key = g.known, c.Proof()+" "+c.String()
		}
	}
	if !table.allow(key) {
		answer.Set("Retry-After", "1") // a second refills all
		refusal = problem.New(http.StatusTooManyRequests, "rate-limited",
			"the caller has sent more than %d requests in a second: wait, send arrays of transactions, or raise --http-rate", table.rate)
		g.warnings.refused(r, c.String(), refusal)
	} else if refusal != nil {
		answer.Add("WWW-Authenticate", `Bearer realm="Waltz"`)
		answer.Add("WWW-Authenticate", `Basic realm="Waltz: the password is your token", charset="UTF-8"`)
		if r.Header.Get("Authorization") != "" { // a browser's first request never has it
			g.warnings.refused(r, "", refusal)
		}
	}
	return c, refusal
}

// identify returns the caller of a request. A token counts instead of a certificate.
func identify(p *policy.Policy, r *http.Request) (policy.Caller, *problem.Problem) {
	refuse := func(why string) (policy.Caller, *problem.Problem) {
		return policy.Caller{}, problem.New(http.StatusUnauthorized, "unauthenticated", "%s", why)
	}
	header := r.Header.Get("Authorization")
	if header == "" {
		if names := secure.NamesIn(r.TLS); len(names) > 0 {
			return policy.NewCaller(names...), nil
		}
		return refuse("show a client certificate, or send a token as Authorization: Bearer TOKEN; in a browser, the token is the password; waltz token makes one")
	}
	_, token, is := r.BasicAuth()
	if scheme, rest, _ := strings.Cut(header, " "); strings.EqualFold(scheme, "Bearer") {
		token, is = rest, true
	}
	if !is {
		return refuse("the header Authorization must be Bearer TOKEN, or Basic with the token as password")
	}
	c, known := p.Bearer(strings.TrimSpace(token))
	if !known {
		return refuse("the policy does not have this token: it is mistyped or revoked; waltz token makes a new one")
	}
	return c, nil
}
