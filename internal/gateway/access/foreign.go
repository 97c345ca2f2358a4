package access

import (
	"mime"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/gateway/problem"
)

// checkForeign refuses a request that a foreign web page has made a browser send. Unlike
// [http.CrossOriginProtection], it also refuses those that only read.
func checkForeign(r *http.Request, loopback bool) *problem.Problem {
	refuse := func(why string) *problem.Problem { return problem.New(http.StatusForbidden, "foreign-page", "%s", why) }
	scheme := "https://"
	if loopback {
		if scheme = "http://"; !isLoopback(r.Host) {
			return refuse("without --policy, the header Host must be localhost or a loopback address such as 127.0.0.1")
		}
	}
	for _, origin := range r.Header.Values("Origin") {
		if !strings.EqualFold(origin, scheme+r.Host) {
			return refuse("the header Origin names another site: web pages may not call the gateway, but their servers may")
		}
	}
	if site := r.Header.Get("Sec-Fetch-Site"); site != "" && site != "same-origin" && site != "none" && !followsLink(r) {
		return refuse("another site has made this request: type the address into the browser yourself")
	}
	return nil
}

func isLoopback(host string) bool {
	name := (&url.URL{Host: host}).Hostname()
	ip, err := netip.ParseAddr(name)
	return strings.EqualFold(name, "localhost") || err == nil && ip.IsLoopback()
}

// followsLink reports whether a request opens a page of the console in a window of its own. A
// link in a chat or an alert may do that: a page has no data, and the other site can't look into it.
func followsLink(r *http.Request) bool {
	return r.Method == http.MethodGet && slices.Contains(pages, r.URL.Path) &&
		r.Header.Get("Sec-Fetch-Mode") == "navigate" && r.Header.Get("Sec-Fetch-Dest") == "document"
}

// checkContentType refuses what a form can send. Old browsers don't say which site it is on.
func checkContentType(r *http.Request) *problem.Problem {
	if r.Method != http.MethodPost {
		return nil
	}
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != "application/json" {
		return problem.New(http.StatusUnsupportedMediaType, "unsupported-media-type", "send the header Content-Type: application/json")
	}
	return nil
}
