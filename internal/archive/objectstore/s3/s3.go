// Package s3 keeps objects in a bucket of Amazon S3, or of a compatible store that has conditional
// writes. It is a package of its own so that only the command waltz links the S3 library.
//
// It talks to the store's endpoint, and to the source of credentials that the environment names.
// It never tries a metadata service on its own.
package s3

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
)

const (
	amazon = "https://s3.amazonaws.com"
	// triesMax is how often a request is sent. A following backup tries again by itself after that.
	triesMax = 5
	// answerMax is how long the store may take to begin its answer to a request that it has in full.
	answerMax = 20 * time.Second
	// transferMax is how long an object may take, with all tries.
	transferMax = 5 * time.Minute
	// objectMax is more than any object of a backup has.
	objectMax = 1 << 30
)

// Address says where a store is. Its text is s3://BUCKET/PREFIX?endpoint=URL&region=NAME, where
// everything after the bucket may be left out.
type Address struct {
	Bucket, Prefix, Endpoint, Region string
}

// Parse reads an address. Its errors do not repeat the text, which may have a secret by mistake.
func Parse(text string) (Address, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "s3" || u.Host == "" || u.Fragment != "" {
		return Address{}, errors.New("want s3://BUCKET/PREFIX")
	}
	if u.User != nil {
		return Address{}, errors.New("want no credentials in the address: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	if u.Port() != "" || s3utils.CheckValidBucketName(u.Host) != nil {
		return Address{}, errors.New("want the name of a bucket after s3://, and the server as ?endpoint=https://HOST:PORT")
	}
	query, err := url.ParseQuery(u.RawQuery)
	a := Address{Bucket: u.Host, Prefix: strings.Trim(path.Clean("/"+u.Path), "/"), Endpoint: query.Get("endpoint"), Region: query.Get("region")}
	for name, values := range query {
		if name != "endpoint" && name != "region" || len(values) > 1 {
			err = fs.ErrInvalid
		}
	}
	if err != nil {
		return Address{}, errors.New("want no parameters but endpoint and region, each once")
	}
	if a.Endpoint != "" {
		_, err = parseEndpoint(a.Endpoint)
	}
	return a, err
}

func parseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		return nil, errors.New("want an endpoint like https://HOST:PORT")
	}
	return u, nil
}

// Store is an objectstore.Store in a bucket.
type Store struct {
	address   Address
	client    minio.Core
	transport *http.Transport
}

// Open returns the store at an address, which is a bucket or a folder. It sends no request. A bucket's
// credentials come from the environment.
func Open(address string) (objectstore.Store, error) {
	if _, isS3, _ := objectstore.Parse(address); !isS3 {
		return objectstore.Open(address)
	}
	a, err := Parse(address)
	if err != nil {
		return nil, err
	}
	s, err := New(a, os.Getenv)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// New returns the store at an address. It sends no request. getenv gives the source of credentials,
// and what the address leaves out, under the names that Amazon's tools use.
func New(a Address, getenv func(string) string) (*Store, error) {
	provider, err := chooseProvider(getenv)
	if err != nil {
		return nil, err
	}
	given := cmp.Or(a.Endpoint, getenv("AWS_ENDPOINT_URL_S3"), getenv("AWS_ENDPOINT_URL"))
	endpoint, err := parseEndpoint(cmp.Or(given, amazon))
	if err != nil {
		return nil, fmt.Errorf("AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL: %w", err)
	}
	secure := endpoint.Scheme == "https"
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	transport.ResponseHeaderTimeout = answerMax
	client, err := minio.New(endpoint.Host, &minio.Options{
		Creds:  credentials.New(provider),
		Region: cmp.Or(a.Region, getenv("AWS_REGION"), getenv("AWS_DEFAULT_REGION")),
		Secure: secure, Transport: ownErrors{transport}, MaxRetries: triesMax,
	})
	if err != nil {
		return nil, err
	}
	if given != "" { // the library would replace Amazon's ordinary endpoints with those for IPv6
		client.SetS3EnableDualstack(strings.Contains(endpoint.Host, ".dualstack."))
	}
	return &Store{address: a, client: minio.Core{Client: client}, transport: transport}, nil
}

// Close closes the connections that are not in use.
func (s *Store) Close() { s.transport.CloseIdleConnections() }

func (s *Store) String() string { return "s3://" + path.Join(s.address.Bucket, s.address.Prefix) }

// key returns the name of an object in the bucket.
func (s *Store) key(name string) string { return path.Join(s.address.Prefix, name) }

// List implements objectstore.Store.
func (s *Store) List(ctx context.Context, dir, after string, limit int) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, transferMax)
	defer cancel()
	root := strings.TrimPrefix(s.address.Prefix+"/", "/")
	o := minio.ListObjectsOptions{Prefix: root + dir, Recursive: true, MaxKeys: min(limit+1, 1000), FetchOwner: new(false)}
	if after != "" {
		o.StartAfter = root + after
	}
	var names []string
	for info := range s.client.ListObjectsIter(ctx, s.address.Bucket, o) {
		if info.Err != nil {
			return nil, s.explain(info.Err)
		}
		// In a bucket with versions, SeaweedFS also lists the name to start after.
		if name := strings.TrimPrefix(info.Key, root); name > after {
			names = append(names, name)
		}
		if len(names) == limit {
			break
		}
	}
	if !slices.IsSorted(names) {
		return nil, fmt.Errorf("%s does not list objects in the order of their names: use a general purpose bucket", s.client.EndpointURL())
	}
	return names, ctx.Err() // the library ends a canceled listing without an error
}

// Delete implements objectstore.Store. In a bucket with versions, it only hides the object.
func (s *Store) Delete(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, transferMax)
	defer cancel()
	err := s.client.RemoveObject(ctx, s.address.Bucket, s.key(name), minio.RemoveObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.AccessDenied {
		return fmt.Errorf("%s answers AccessDenied: pruning needs the permission s3:DeleteObject in %s. Grant it, or set prune-after to 0", s.client.EndpointURL(), s)
	}
	return s.explain(err)
}

// Create implements objectstore.Store.
func (s *Store) Create(ctx context.Context, name string, data []byte) (err error) {
	if err := s.checkConditional(); err != nil {
		return err
	}
	var o minio.PutObjectOptions
	o.SetMatchETagExcept("*")
	for range triesMax {
		// With this code, S3 says that another write of the object was under way.
		if err = s.put(ctx, name, data, o); minio.ToErrorResponse(err).Code != "ConditionalRequestConflict" {
			break
		}
	}
	return s.explain(err)
}

// checkConditional refuses a store that is known to lack conditional writes. It may still be read.
func (s *Store) checkConditional() error {
	if s3utils.IsGoogleEndpoint(*s.client.EndpointURL()) {
		return errors.New("can't write to Google Cloud Storage, which ignores If-None-Match, so two writers would overwrite each other: use another store, or a folder")
	}
	return nil
}

// Replace implements objectstore.Store.
func (s *Store) Replace(ctx context.Context, name string, data []byte) error {
	return s.explain(s.put(ctx, name, data, minio.PutObjectOptions{}))
}

// put sends an object in one request, with a checksum that the store verifies.
func (s *Store) put(ctx context.Context, name string, data []byte, o minio.PutObjectOptions) error {
	ctx, cancel := context.WithTimeout(ctx, transferMax)
	defer cancel()
	o.ContentType, o.DisableContentSha256 = "application/octet-stream", true // no second checksum, in chunks
	sum := sha256.Sum256(data)
	forLock := md5.Sum(data) // a bucket with Object Lock refuses a write without it
	_, err := s.client.PutObject(ctx, s.address.Bucket, s.key(name), bytes.NewReader(data), int64(len(data)),
		base64.StdEncoding.EncodeToString(forLock[:]), hex.EncodeToString(sum[:]), o)
	return err
}

// explain translates the store's errors, and adds their remedies. It leaves out the store's own words
// about credentials, which may repeat them.
func (s *Store) explain(err error) error {
	switch r := minio.ToErrorResponse(err); {
	case r.Code == minio.NoSuchKey:
		return fs.ErrNotExist
	case r.StatusCode == http.StatusPreconditionFailed:
		return fs.ErrExist
	case r.Code == minio.NoSuchBucket:
		return fmt.Errorf("%s has no bucket %s: create it first", s.client.EndpointURL(), s.address.Bucket)
	case r.StatusCode == http.StatusRequestedRangeNotSatisfiable:
		return objectstore.ErrShort
	case r.Code == "InvalidObjectState":
		return fmt.Errorf("the object is in an archival storage class such as Glacier: restore it with the store's own tools, and remove the lifecycle rule of bucket %s that has moved it", s.address.Bucket)
	case r.Code == "ExpiredToken":
		return fmt.Errorf("%s answers ExpiredToken: renew the credentials. Those in variables need a restart, unlike a role or AWS_SHARED_CREDENTIALS_FILE", s.client.EndpointURL())
	case r.StatusCode == http.StatusForbidden || r.StatusCode == http.StatusUnauthorized:
		return fmt.Errorf("%s answers %s: check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the profile or role, and that they may list the bucket and get and put its objects", s.client.EndpointURL(), r.Code)
	}
	return err
}
