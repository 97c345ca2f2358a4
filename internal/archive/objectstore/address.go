package objectstore

import (
	"context"
	"errors"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/waltz-log/waltz/internal/text/fileurl"
)

// withPassword matches a mistyped address with a password. It must not pass for a folder, whose name is printed.
var withPassword = regexp.MustCompile(`(?i):.*@|password=`)

// Parse returns the absolute folder that an address names, or reports that it begins with "s3:".
// Package s3 checks the rest of such an address. Errors don't repeat the text.
func Parse(address string) (dir string, isS3 bool, err error) {
	switch {
	case strings.HasPrefix(address, "s3:"):
		return "", true, nil
	case withPassword.MatchString(strings.TrimPrefix(address, "file:")):
		return "", false, errors.New("want a folder or s3://BUCKET/PREFIX, without a password")
	case strings.HasPrefix(address, "file:"):
		u, err := url.Parse(fileurl.Standard(address))
		if err != nil || u.Host != "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" || !strings.HasPrefix(u.Path, "/") {
			return "", false, errors.New("want an absolute folder, as in file:///var/backups/waltz")
		}
		return filepath.Clean(fileurl.Path(u)), false, nil
	case address == "" || strings.Contains(address, "://"):
		return "", false, errors.New("want a folder or s3://BUCKET/PREFIX")
	}
	dir, err = filepath.Abs(address)
	return dir, false, err
}

// Open returns the folder at an address. It touches no file. It refuses a bucket: s3.Open opens both.
func Open(address string) (Store, error) {
	dir, isS3, err := Parse(address)
	if isS3 {
		return nil, errors.New("this program can't reach S3: use a folder, or the command waltz")
	}
	if err != nil {
		return nil, err
	}
	return Folder(dir), nil
}

// Unavailable returns a store whose methods all fail with err. It stands for a store that could not
// be opened, and that may never be needed.
func Unavailable(name string, err error) Store { return unavailable{name, err} }

type unavailable struct {
	name string
	err  error
}

func (u unavailable) Get(context.Context, string) ([]byte, error) { return nil, u.err }

func (u unavailable) GetRange(context.Context, string, int64, []byte) error { return u.err }

func (u unavailable) List(context.Context, string, string, int) ([]string, error) { return nil, u.err }

func (u unavailable) Create(context.Context, string, []byte) error { return u.err }

func (u unavailable) Replace(context.Context, string, []byte) error { return u.err }

func (u unavailable) Delete(context.Context, string) error { return u.err }

func (u unavailable) String() string { return u.name }
