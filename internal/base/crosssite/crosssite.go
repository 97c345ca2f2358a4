// Package crosssite refuses the writes that a page of another site makes a browser send, with its user's cookies.
package crosssite

import (
	"errors"
	"fmt"
	"net/http"
)

// Guard knows the trusted origins. The zero value trusts none.
type Guard struct {
	protection http.CrossOriginProtection
	trustsAll  bool
}

// New returns a guard that trusts some origins, such as https://shop.example.com. "*" stands for all.
func New(trusted []string) (*Guard, error) {
	g := new(Guard)
	for _, origin := range trusted {
		if origin == "*" {
			g.trustsAll = true
		} else if err := g.protection.AddTrustedOrigin(origin); err != nil {
			return nil, fmt.Errorf("TrustedOrigins: %w: want one like https://shop.example.com", err)
		}
	}
	return g, nil
}

var errOtherSite = errors.New("a page of another origin may not write here: if it is yours, add its origin to Options.TrustedOrigins")

// Check returns the reason for the status 403, or nil. Reads pass, and so do clients other than browsers.
func (g *Guard) Check(r *http.Request) error {
	if !g.trustsAll && g.protection.Check(r) != nil {
		return errOtherSite
	}
	return nil
}
