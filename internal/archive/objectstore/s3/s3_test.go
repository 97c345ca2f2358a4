package s3

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

func environment(pairs ...string) func(string) string {
	all := map[string]string{"AWS_ACCESS_KEY_ID": "tester", "AWS_SECRET_ACCESS_KEY": "top-secret", "AWS_REGION": "us-east-1"}
	for ; len(pairs) > 0; pairs = pairs[2:] {
		all[pairs[0]] = pairs[1]
	}
	return func(name string) string { return all[name] }
}

func TestParse(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]Address{
		"s3://bucket":       {Bucket: "bucket"},
		"s3://bucket//a/b/": {Bucket: "bucket", Prefix: "a/b"},
		"s3://bucket/a?endpoint=http://127.0.0.1:9000&region=here": {"bucket", "a", "http://127.0.0.1:9000", "here"},
	} {
		got, err := Parse(text)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	for text, want := range map[string]string{
		"s3:bucket":                                           "want s3://BUCKET/PREFIX",
		"s3://id:top-secret@bucket/a":                         "set AWS_ACCESS_KEY_ID",
		"s3://id:top-secret/x@bucket":                         "want s3://BUCKET/PREFIX",
		"s3://localhost:9000/bucket":                          "?endpoint=",
		"s3://bucket?key=top-secret":                          "no parameters but endpoint and region",
		"s3://bucket?endpoint=localhost:90":                   "want an endpoint like",
		"s3://bucket?endpoint=http://id:top-secret@localhost": "want an endpoint like",
	} {
		_, err := Parse(text)
		require.ErrorContains(t, err, want, text)
		require.NotContains(t, err.Error(), "top-secret")
	}
}

func TestCredentialsAreRequired(t *testing.T) {
	t.Parallel()
	_, err := New(Address{Bucket: "bucket", Endpoint: "http://127.0.0.1:1"}, environment("AWS_SECRET_ACCESS_KEY", ""))
	require.ErrorContains(t, err, "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
}

// fake returns a store whose server answers each request with a status and an error code.
func fake(t *testing.T, answer func() (status int, code string)) *Store {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		status, code := answer()
		if w.WriteHeader(status); code != "" {
			fmt.Fprintf(w, "<Error><Code>%s</Code><Message>about top-secret</Message></Error>", code)
		}
	}))
	t.Cleanup(server.Close)
	s, err := New(Address{Bucket: "bucket"}, environment("AWS_ENDPOINT_URL", server.URL))
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return s
}

func TestRefusalDoesNotRepeatCredentials(t *testing.T) {
	t.Parallel()
	_, err := fake(t, func() (int, string) { return http.StatusForbidden, "InvalidAccessKeyId" }).Get(t.Context(), "a")
	require.ErrorContains(t, err, "answers InvalidAccessKeyId: check AWS_ACCESS_KEY_ID")
	require.NotContains(t, err.Error(), "top-secret")
}

func TestCreateTriesAgainAfterAConflict(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	s := fake(t, func() (int, string) {
		if requests.Add(1) == 1 {
			return http.StatusConflict, "ConditionalRequestConflict"
		}
		return http.StatusOK, ""
	})
	require.NoError(t, s.Create(t.Context(), "a", nil))
	require.EqualValues(t, 2, requests.Load())
}
