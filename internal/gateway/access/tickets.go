package access

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/gateway/ticket"
	"github.com/waltz-log/waltz/internal/rpc/policy"
)

const ticketsPath = "/v1/tickets"

// takeTicket removes the parameter ticket from a URL, so that no handler can repeat it.
func takeTicket(u *url.URL) (text string, found bool) {
	var kept []string
	for pair := range strings.SplitSeq(u.RawQuery, "&") {
		if value, is := strings.CutPrefix(pair, "ticket="); is {
			text, found = value, true // a ticket has no character that needs escaping
		} else {
			kept = append(kept, pair)
		}
	}
	u.RawQuery = strings.Join(kept, "&")
	return text, found
}

// issueTicket answers POST /v1/tickets. Without a policy, the ticket is never checked. It exists so
// that a page needs no other code in development.
func (g *gate) issueTicket(w http.ResponseWriter, r *http.Request, c policy.Caller) *problem.Problem {
	switch {
	case r.Method != http.MethodPost:
		return wrongMethod(w.Header(), "POST")
	case g.tickets == nil:
		return problem.NotFound("this gateway gives no tickets: start it with --ticket-key")
	case r.URL.RawQuery != "":
		return problem.Invalid("this call takes no parameters")
	case g.policy != nil && c.TokenHash() == nil:
		return problem.Invalid("a ticket stands for a token: send one as Authorization: Bearer TOKEN")
	}
	if refusal := problem.UnusedBody(r, "a ticket has all roles of its token, and its lifetime is fixed: send none"); refusal != nil {
		return refusal
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(struct { // it fails only if the caller has gone
		Ticket    string `json:"ticket"`
		ExpiresIn int    `json:"expires_in"`
	}{g.tickets.Issue(c, time.Now()), int(ticket.Lifetime.Seconds())})
	return nil
}
