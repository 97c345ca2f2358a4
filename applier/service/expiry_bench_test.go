package service_test

import (
	"context"
	"net/url"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/waltz"
)

func schemeOf(name string, node *embedded.Waltz) waltz.Scheme {
	return waltz.Scheme{Name: name, Open: func(context.Context, *url.URL) (waltz.Transport, error) {
		return waltz.Transport{Addresses: []string{"embedded:0"}, Dial: node.Dial}, nil
	}}
}
