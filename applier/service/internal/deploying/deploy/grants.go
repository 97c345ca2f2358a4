package deploy

import (
	"errors"
	"fmt"
	"regexp"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// denied matches the codes for a missing privilege, as the drivers of PostgreSQL and MySQL print them. This package
// links no driver, and the server may translate the rest of a message.
var denied = regexp.MustCompile(`\b42501\b|\b(1044|1142|1143|1227|1370) (\(|ER_)`)

// WithGrants adds the remedy to an error that seems to come from a missing privilege.
func WithGrants(err error, flags string) error {
	_, hasRemedy := errors.AsType[manualError](err)
	if err == nil || hasRemedy || errors.Is(err, ErrNeedsOwner) || errors.Is(err, waltz.ErrDenied) {
		return err
	}
	if !denied.MatchString(err.Error()) && !errors.Is(err, viewstate.ErrNoSchema) {
		return err
	}
	return fmt.Errorf("%w; if the tables are new or changed, call service.Migrate as their owner first, which is the command migrate of app.Main; to see the privileges that the service needs: waltz migrate grants --user USER%s", err, flags)
}
