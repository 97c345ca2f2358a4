package service_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/waltz"
)

type SignUp struct {
	Wallet   string
	Password string `waltz:"secret"`
}

// openSignUp is the same request in a release without the tag.
type openSignUp struct{ Wallet, Password string }

func signUp[T openSignUp | SignUp](r *running) http.Handler {
	return service.Handle(r.Service, func(d *service.Decision, request T) error {
		return d.Put(funded{Wallet: openSignUp(request).Wallet})
	})
}

func TestTheLogConfirmsNoSecret(t *testing.T) {
	s := onSQLite(t, 1)
	r := s.start(bank...)
	const body = `{"Password":"sunshine","Wallet":"a"}`
	guess := waltz.LockName("waltz.request").Text(body)
	post := func(h http.Handler, key, body string) string { return send(h, "POST /", body, "Idempotency-Key", key) }

	marked := signUp[SignUp](r)
	require.Equal(t, `200 {"partition":0,"id":0}`, post(marked, "1", body))
	require.False(t, s.log.All(0)[0].Took(guess))
	require.Contains(t, post(marked, "1", `{"Wallet":"a","password":"winter"}`), "already_done")
	require.Contains(t, post(marked, "1", `{"Wallet":"b","Password":"sunshine"}`), "422")
	_, _, err := service.Do(t.Context(), r.Service, service.Request{Key: "2", Body: &SignUp{"a", "sunshine"}}, func(*service.Decision) (funded, error) {
		return funded{}, nil
	})
	require.NoError(t, err)
	require.False(t, s.log.All(0)[1].Took(guess))
	require.Empty(t, r.logged())

	// A release without the tag warns, and the next one recognizes the repeats of its requests.
	for _, key := range []string{"3", "4"} {
		post(signUp[openSignUp](r), key, body)
	}
	require.True(t, s.log.All(0)[2].Took(guess))
	require.Equal(t, 1, strings.Count(r.logged(), "a request seems to have a secret"))
	require.NotContains(t, r.logged(), "sunshine")
	require.Contains(t, post(marked, "3", body), `"id":2,"already_done":true`)

	post(marked, "a:sunshine", body)
	require.Contains(t, r.logged(), "the idempotency key of a request contains one of its secrets")
}

func TestASecretInATransactionIsRefused(t *testing.T) {
	type hashed struct {
		Password string `waltz:"notsecret"`
	}
	s := onSQLite(t, 1)
	s.refuses("the field Password has the tag secret, but the log stores all", service.Apply("signed up", func(*service.Writes, SignUp) {}))
	s.start(service.Apply("signed up", func(*service.Writes, hashed) {})).put(hashed{"x"})
}

func TestASecretInTheQuery(t *testing.T) {
	type confirmation struct {
		Token string `json:"-" waltz:"secret"`
	}
	s := onSQLite(t, 1)
	h := service.Handle(s.start(bank...).Service, func(d *service.Decision, _ confirmation) error { return d.Put(funded{}) })
	require.Equal(t, `200 {"partition":0,"id":0}`, send(h, "POST /confirm?token=1234&user=a", "", "Idempotency-Key", "1"))
	require.True(t, s.log.All(0)[0].Took(waltz.LockName("waltz.route").Text("POST /confirm?user=a")))
}
