package deploy

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

func TestOnlyAMissingPrivilegeOfTheDatabaseAsksForGrants(t *testing.T) {
	denied := errors.New("ERROR: permission denied for table seats (SQLSTATE 42501)")
	german := errors.New("FEHLER: keine Berechtigung für Tabelle seats (SQLSTATE 42501)")
	mysql := errors.New("Error 1142 (42000): INSERT Befehl nicht erlaubt für Benutzer 'a'@'b' auf Tabelle 'seats'")
	for _, err := range []error{denied, german, mysql, fmt.Errorf("migrations: %w", viewstate.ErrNoSchema)} {
		require.ErrorContains(t, WithGrants(err, ""), "waltz migrate grants --user")
	}
	for _, err := range []error{
		fmt.Errorf("%w; %w", denied, ErrNeedsOwner),
		fmt.Errorf("read the log: %w", waltz.ErrDenied),
		errors.New("Error 1045 (28000): Access denied for user 'a' (using password: YES)"),
	} {
		require.Equal(t, err, WithGrants(err, ""))
	}
}
