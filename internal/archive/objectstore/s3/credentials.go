package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/sync/singleflight"
)

const (
	// retrieveMax is how long a request waits for new credentials.
	retrieveMax = 10 * time.Second
	// rereadEvery applies to credentials that don't say when they expire, and after a failed renewal.
	rereadEvery = 10 * time.Second
)

var errNoCredentials = errors.New("no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE. " +
	"For the role of an EC2 instance, set AWS_EC2_METADATA_SERVICE_ENDPOINT=" + credentials.DefaultIAMRoleEndpoint)

// chooseProvider returns the one source of credentials that the environment names. It sends no request.
// A source that fails is never replaced by another, which would be another identity.
func chooseProvider(getenv func(string) string) (credentials.Provider, error) {
	keys := credentials.Value{
		AccessKeyID: getenv("AWS_ACCESS_KEY_ID"), SecretAccessKey: getenv("AWS_SECRET_ACCESS_KEY"),
		SessionToken: getenv("AWS_SESSION_TOKEN"), SignerType: credentials.SignatureV4,
	}
	direct := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // a proxy must not see the answers
	profile := &renewing{name: "the AWS profile", Provider: &credentials.FileAWSCredentials{}}
	instance := strings.TrimSuffix(getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"), "/")
	switch {
	case keys.AccessKeyID != "" && keys.SecretAccessKey != "":
		return &credentials.Static{Value: keys}, nil
	case keys.AccessKeyID != "" || keys.SecretAccessKey != "":
		return nil, errNoCredentials
	case getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		sts := cmp.Or(getenv("AWS_ENDPOINT_URL_STS"), getenv("AWS_ENDPOINT_URL"))
		return &renewing{name: "the web identity", Provider: &credentials.IAM{Endpoint: sts}}, nil
	case cmp.Or(getenv("AWS_PROFILE"), getenv("AWS_SHARED_CREDENTIALS_FILE"), getenv("AWS_CONFIG_FILE")) != "":
		return profile, nil
	case cmp.Or(getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"), getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI")) != "":
		return &renewing{name: "the container's role", Provider: &credentials.IAM{Client: direct}}, nil
	case instance != "":
		return &renewing{name: "the instance's role", Provider: &credentials.IAM{Client: direct, Endpoint: instance}}, nil
	}
	home := cmp.Or(getenv("HOME"), getenv("USERPROFILE"))
	if _, err := os.Stat(filepath.Join(home, ".aws")); err != nil || home == "" {
		return nil, errNoCredentials
	}
	return profile, nil
}

// renewing limits how long and how often a provider is asked, and keeps valid credentials while it
// fails. The library calls it under a lock.
type renewing struct {
	credentials.Provider
	name string

	call    singleflight.Group // nothing can stop a credential_process, so at most one runs
	last    credentials.Value
	renewAt time.Time
}

func (r *renewing) IsExpired() bool { return !time.Now().Before(r.renewAt) }

func (r *renewing) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	ctx, cancel := context.WithTimeout(cmp.Or(cc.Context, context.Background()), retrieveMax)
	defer cancel()
	var result singleflight.Result
	select {
	case result = <-r.call.DoChan("", func() (any, error) { return r.retrieve(ctx, cc.Client) }):
	case <-ctx.Done():
		result.Err = ctx.Err()
	}
	now := time.Now().Round(0) // the wall clock also runs while the machine sleeps
	switch {
	case result.Err == nil:
		r.last = result.Val.(credentials.Value)
	case r.last.AccessKeyID == "" || !r.last.Expiration.IsZero() && now.After(r.last.Expiration):
		// Not wrapped: a missing file must not pass for a missing object.
		return credentials.Value{}, fmt.Errorf("no credentials for S3 from %s: %s", r.name, result.Err.Error())
	}
	r.renewAt = now.Add(rereadEvery)
	if result.Err == nil && !r.last.Expiration.IsZero() {
		r.renewAt = now.Add(r.last.Expiration.Sub(now) / 2)
	}
	return r.last, nil
}

func (r *renewing) retrieve(ctx context.Context, client *http.Client) (credentials.Value, error) {
	v, err := r.Provider.RetrieveWithCredContext(&credentials.CredContext{Context: ctx, Client: client})
	_, isProfile := r.Provider.(*credentials.FileAWSCredentials)
	plain := errors.As(err, new(*fs.PathError)) || errors.As(err, new(*exec.ExitError)) || errors.As(err, new(*exec.Error))
	if isProfile && !plain && v.AccessKeyID == "" { // the parser's errors quote lines, which may have secrets
		err = errors.New("it must exist, and have both keys, a current SSO login, or a credential_process with an argument")
	}
	return v, err
}
