package s3

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"

	"github.com/minio/minio-go/v7"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
)

// errBroken marks an answer whose body did not arrive. The library's retries end with the headers.
var errBroken = errors.New("the download broke off")

// Get implements objectstore.Store.
func (s *Store) Get(ctx context.Context, name string) (data []byte, err error) {
	err = s.get(ctx, name, minio.GetObjectOptions{}, func(body io.Reader, size int64, _ http.Header) (err error) {
		if size < 0 || size > objectMax {
			data, err = io.ReadAll(io.LimitReader(body, objectMax))
		} else {
			data = make([]byte, size)
			_, err = io.ReadFull(body, data)
		}
		return broken(err)
	})
	if err != nil {
		return nil, err
	}
	return data, nil
}

// GetRange implements objectstore.Store.
func (s *Store) GetRange(ctx context.Context, name string, offset int64, buf []byte) error {
	last := offset + int64(len(buf)) - 1
	var o minio.GetObjectOptions
	if err := o.SetRange(offset, last); err != nil {
		return err
	}
	return s.get(ctx, name, o, func(body io.Reader, size int64, h http.Header) error {
		var from, to int64
		switch _, err := fmt.Sscanf(h.Get("Content-Range"), "bytes %d-%d/", &from, &to); {
		case size == 0:
			return objectstore.ErrShort
		case err != nil || from != offset:
			return fmt.Errorf("%s ignores the header Range: check the proxies in front of it", s.client.EndpointURL())
		case to < last:
			return objectstore.ErrShort
		}
		_, err := io.ReadFull(body, buf)
		return broken(err)
	})
}

func broken(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", errBroken, err)
}

// get passes an object to read. It repeats a broken download. Callers take a missing object for a
// loss, so it believes that only when the store has said it twice.
func (s *Store) get(ctx context.Context, name string, o minio.GetObjectOptions, read func(body io.Reader, size int64, h http.Header) error) error {
	ctx, cancel := context.WithTimeout(ctx, transferMax)
	defer cancel()
	once := func() error {
		body, info, h, err := s.client.GetObject(ctx, s.address.Bucket, s.key(name), o)
		if err != nil {
			return s.explain(err)
		}
		defer body.Close()
		return read(body, info.Size, h)
	}
	missed := false
	for try := 1; ; try++ {
		switch err := once(); {
		case errors.Is(err, fs.ErrNotExist) && !missed:
			missed = true
		case !errors.Is(err, errBroken) || try >= triesMax:
			return err
		}
	}
}

// ownErrors lets a 404 pass only with an error document of S3. The library takes every other one
// for a missing object, too, although a proxy without a backend may have sent it.
type ownErrors struct{ http.RoundTripper }

// foreign404 replaces the body of such an answer. With this code, the library tries again.
const foreign404 = `<Error><Code>RequestError</Code><Message>the endpoint answers 404 without an error document of S3: ` +
	`check its address, and the proxies in front of the store</Message></Error>`

func (t ownErrors) RoundTrip(request *http.Request) (*http.Response, error) {
	r, err := t.RoundTripper.RoundTrip(request)
	if err != nil || r.StatusCode != http.StatusNotFound {
		return r, err
	}
	const documentMax = 64 << 10
	body, _ := io.ReadAll(io.LimitReader(r.Body, documentMax)) // a part of it is no document
	r.Body.Close()
	var document minio.ErrorResponse
	if xml.Unmarshal(body, &document) != nil || document.Code == "" {
		r.StatusCode = http.StatusBadGateway
		r.Header = http.Header{}
		body = []byte(foreign404)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	r.ContentLength = int64(len(body))
	return r, nil
}
