package backup

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/text/plural"
)

// KeyGap counts the people of one realm who have sealed values in a backup, but neither their key nor a tombstone.
type KeyGap struct {
	Realm   string `json:"realm,omitempty"` // services before 0.8.0 don't publish which name an ID has
	RealmID string `json:"realm_id"`
	People  int    `json:"people"`
}

// KeyGaps has a gap for each realm that has one.
type KeyGaps []KeyGap

// KeyState is what the writer of a backup says about the keys of personal data.
type KeyState struct {
	Keys          bool    `json:"keys,omitempty"`           // it copies them
	KeysElsewhere bool    `json:"keys_elsewhere,omitempty"` // its operator saves them in another way
	KeyGaps       KeyGaps `json:"key_gaps,omitempty"`       // at least these
}

// KeysRemedy follows a message about a backup that lacks keys.
const KeysRemedy = "Give the backup's writer the WALTZ_KEYS_DB of the services, or a --keys-db for each of their databases. " +
	"If you save the keys elsewhere, give it --keys-db none, or keys-db=none in the address of a log that writes its own archive"

// People returns the number of people in all realms.
func (all KeyGaps) People() (sum int) {
	for _, gap := range all {
		sum += gap.People
	}
	return sum
}

func (all KeyGaps) String() string {
	return xslices.Join(all, ", and ", func(gap KeyGap) string {
		if gap.Realm == "" {
			return fmt.Sprintf("%s in the realm with the ID %s", plural.People(gap.People), gap.RealmID)
		}
		return fmt.Sprintf("%s in the realm %q", plural.People(gap.People), gap.Realm)
	})
}
