package service

import (
	"context"
	"errors"
	"net/http"

	"google.golang.org/grpc/metadata"
)

// sameSite answers 403 to a browser's write from another site.
func (s *Service) sameSite(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := s.current().origins.Check(r); err != nil {
			s.Answer(w, nil, Refuse(http.StatusForbidden, err))
			return
		}
		next(w, r)
	}
}

// loginKey is in the context of an HTTP request that has a login.
type loginKey struct{}

// withLogin notes in the context of a request whether it has a login.
func withLogin(ctx context.Context, r *http.Request) context.Context {
	if r.Header.Get("Authorization") == "" && r.Header.Get("Cookie") == "" {
		return ctx
	}
	return context.WithValue(ctx, loginKey{}, true)
}

var errNoCaller = errors.New("a request has an idempotency key and the header Authorization or Cookie, but no caller, so one user could get another's answer: " +
	`pass the user's ID to service.WithCaller where you authenticate, or "" if all callers may share their keys`)

// checkCaller returns an error if several users could share the idempotency key of an HTTP or gRPC request.
func checkCaller(ctx context.Context, key string) error {
	if key == "" || ctx.Value(callerKey{}) != nil {
		return nil
	}
	inGRPC := len(metadata.ValueFromIncomingContext(ctx, "authorization"))+len(metadata.ValueFromIncomingContext(ctx, "cookie")) > 0
	if inGRPC || ctx.Value(loginKey{}) != nil {
		return errNoCaller
	}
	return nil
}
