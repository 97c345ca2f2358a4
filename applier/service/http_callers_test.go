package service_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/metadata"

	"github.com/waltz-log/waltz/applier/service"
)

func TestOnlyTrustedSitesMayWrite(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.TrustedOrigins = []string{"https://shop.example.com"}
	r := s.start(bank...)
	from := func(origin string, h http.Handler, route string) string {
		return send(h, route, fundA, "Sec-Fetch-Site", "cross-site", "Origin", origin)
	}
	own := r.Limit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	reply := service.Reply(r.Service, 200, func(*http.Request, funded) (any, error) { return nil, nil })

	for _, h := range []http.Handler{service.Respond(r.Service, acceptFunds), reply, own} {
		require.Regexp(t, "^403 .*TrustedOrigins", from("https://other.example.com", h, "POST /"))
		require.Regexp(t, "^200", from("https://shop.example.com", h, "POST /"))
	}
	require.Regexp(t, "^200", from("https://other.example.com", own, "GET /"))
	require.Equal(t, []string{"a|1"}, r.rows(2, allWallets))
}

func TestAKeyBesideALoginNeedsACaller(t *testing.T) {
	t.Parallel()
	r := onSQLite(t, 1).start(bank...)
	do := func(ctx context.Context) error {
		_, _, err := service.Do(ctx, r.Service, service.Request{Key: "k", Method: "fund"}, func(d *service.Decision) (funded, error) {
			return acceptFunds(d, funded{"a", 1})
		})
		return err
	}
	route := service.Respond(r.Service, acceptFunds)
	own := r.Limit(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) { r.Answer(w, nil, do(request.Context())) }))
	command := service.Command(r.Service, "command", acceptFunds)

	for _, header := range []string{"Authorization", "Cookie"} {
		require.Regexp(t, "^500", send(route, "POST /", fundA, "Idempotency-Key", "k", header, "ada"))
		require.Regexp(t, "^500", send(own, "POST /", fundA, header, "ada"))
		inGRPC := metadata.NewIncomingContext(t.Context(), metadata.Pairs(header, "ada"))
		require.ErrorContains(t, do(inGRPC), "service.WithCaller")
		_, _, err := command(inGRPC, "k", funded{"a", 1})
		require.ErrorContains(t, err, "service.WithCaller")
	}

	require.Regexp(t, "^200", send(route, "POST /", fundA, "Cookie", "ada"))
	for _, user := range []string{"ada", "bob", "", ""} {
		require.Regexp(t, "^200", send(asCaller(route), "POST /", fundA, "Idempotency-Key", "k", "Cookie", "any", "User", user))
	}
	require.Equal(t, []string{"a|4"}, r.rows(2, allWallets))
}
