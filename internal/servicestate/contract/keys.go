package contract

import (
	"fmt"
	"slices"
	"strings"
)

// Keys is what a build declares about erasable personal data.
type Keys struct {
	Realm string `json:"realm"` // in which it seals
	// Erasing has each realm whose values it opens, with the sorted names of the kinds that erase people there.
	Erasing map[string][]string `json:"erasing"`
	// Root is the ID of the root key in its table of keys, or "" if that is not known. It is no part of the build's ID.
	Root string `json:"root,omitempty"`
	// RealmID stands for Realm in sealed values. It is no part of the build's ID, and releases before 0.8.0 drop it.
	RealmID string `json:"realm_id,omitempty"`
}

// Opens reports whether a build opens the values of a realm. k may be nil.
func (k *Keys) Opens(realm string) bool { return k != nil && k.Erasing[realm] != nil }

// Erases reports whether a kind erases people of a realm. k may be nil.
func (k *Keys) Erases(realm, kind string) bool {
	return k != nil && slices.Contains(k.Erasing[realm], kind)
}

// HasPersonalData reports whether a build has erasable fields. Without Keys, only the types of its fields tell.
func (b *Build) HasPersonalData() bool {
	isSealed := func(f Field) bool {
		return strings.Contains(f.GoType, "personal.Text") || strings.Contains(f.GoType, "personal.Token")
	}
	return b.Keys != nil || slices.ContainsFunc(b.Kinds, func(k *Kind) bool { return slices.ContainsFunc(k.Fields, isSealed) })
}

// MentionsKeys reports whether a published document has a build with erasable fields.
func MentionsKeys(document []byte) bool {
	return slices.ContainsFunc(Parse(document).Others(""), (*Build).HasPersonalData)
}

// CheckRoot returns an error if a listed build has another root key for one of the realms of k, which may be nil.
// The same address would then have two tokens, and neither build could open the other's values.
func (c *Catalog) CheckRoot(k *Keys) error {
	for _, b := range c.Others("") {
		if k == nil || b.Keys == nil || b.Keys.Root == k.Root {
			continue
		}

		for realm := range k.Erasing {
			if b.Keys.Opens(realm) {
				return fmt.Errorf("the service %[1]q has the keys of the realm %[2]q in another table, with the root key %[3]s: set WALTZ_KEYS_DB to that table's database, "+
					"or load its backup or dump; if the table is gone and nothing was sealed yet, stop that service and run: waltz service retire %[1]s", b.Service, realm, b.Keys.Root)
			}
		}
	}
	return nil
}
