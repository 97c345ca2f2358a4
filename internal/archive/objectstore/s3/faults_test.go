package s3

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
)

const content = "0123456789"

func serveContent(w http.ResponseWriter, r *http.Request) {
	http.ServeContent(w, r, "", time.Unix(1e9, 0), bytes.NewReader([]byte(content)))
}

func refuse(status int, code string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
	}
}

// scripted returns a store whose server uses one handler for each request, and then stays with the last.
func scripted(t *testing.T, handlers ...http.HandlerFunc) *Store {
	t.Helper()
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handlers[min(int(requests.Add(1)), len(handlers))-1](w, r)
	}))
	t.Cleanup(server.Close)
	s, err := New(Address{Bucket: "bucket", Endpoint: server.URL}, environment())
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return s
}

// halfBody sends only the first two bytes of a body.
type halfBody struct{ http.ResponseWriter }

func (h halfBody) Write(b []byte) (int, error) { return h.ResponseWriter.Write(b[:2]) }

func TestReadOutlivesAPassingFault(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]http.HandlerFunc{
		"a proxy's 404":    http.NotFound,
		"missing once":     refuse(http.StatusNotFound, "NoSuchKey"),
		"a body that ends": func(w http.ResponseWriter, r *http.Request) { serveContent(halfBody{w}, r) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := scripted(t, fault, serveContent, fault, serveContent)
			got, err := s.Get(t.Context(), "a")
			require.NoError(t, err)
			require.Equal(t, content, string(got))
			require.NoError(t, s.GetRange(t.Context(), "a", 3, got[:4]))
			require.Equal(t, "3456", string(got[:4]))
		})
	}
}

func TestOnlyTheStoreSaysWhatIsMissing(t *testing.T) {
	t.Parallel()
	_, err := scripted(t, refuse(http.StatusNotFound, "NoSuchKey")).Get(t.Context(), "a")
	require.ErrorIs(t, err, fs.ErrNotExist)
	_, err = scripted(t, http.NotFound, http.NotFound, serveContent).Get(t.Context(), "a")
	require.NoError(t, err)
	_, err = scripted(t, refuse(http.StatusForbidden, "InvalidObjectState")).Get(t.Context(), "a")
	require.ErrorContains(t, err, "remove the lifecycle rule")
}

func TestRangeIsChecked(t *testing.T) {
	t.Parallel()
	buf := make([]byte, 4)
	require.ErrorIs(t, scripted(t, serveContent).GetRange(t.Context(), "a", 7, buf), objectstore.ErrShort)
	require.ErrorIs(t, scripted(t, serveContent).GetRange(t.Context(), "a", 10, buf), objectstore.ErrShort)
	whole := func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Range")
		serveContent(w, r)
	}
	require.ErrorContains(t, scripted(t, whole).GetRange(t.Context(), "a", 3, buf), "ignores the header Range")
}

func TestWriteHasTheChecksumForObjectLock(t *testing.T) {
	t.Parallel()
	sum := md5.Sum([]byte(content))
	s := scripted(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Content-Md5") != base64.StdEncoding.EncodeToString(sum[:]) {
			refuse(http.StatusBadRequest, "InvalidRequest")(w, r)
		}
	})
	require.NoError(t, s.Create(t.Context(), "a", []byte(content)))
	require.NoError(t, s.Replace(t.Context(), "a", []byte(content)))
}

// This test sends no request: with a region, a signed URL is only computed.
func TestEndpoints(t *testing.T) {
	t.Parallel()
	at := func(host string) *Store {
		s, err := New(Address{Bucket: "bucket", Endpoint: "https://" + host, Region: "eu-west-1"}, environment())
		require.NoError(t, err)
		s.transport.DialContext = func(context.Context, string, string) (net.Conn, error) { panic("the test dials") }
		return s
	}
	for _, host := range []string{"s3.eu-west-1.amazonaws.com", "s3.dualstack.eu-west-1.amazonaws.com"} {
		u, err := at(host).client.PresignedGetObject(t.Context(), "bucket", "a", time.Minute, nil)
		require.NoError(t, err)
		require.Equal(t, "bucket."+host, u.Host)
		require.NoError(t, at(host).checkConditional())
	}
	require.ErrorContains(t, at("storage.googleapis.com").checkConditional(), "can't write to Google Cloud Storage")
}
