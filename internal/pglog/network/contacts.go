package network

import (
	"context"
	"encoding/json"
	"maps"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/pglog/pgmeta"
)

const (
	contactsKey = "contacts"
	// announceEvery is how often a process looks whether its contact has changed. That needs no statement.
	announceEvery = time.Second
)

// Contact is the lease of a process that makes direct connections. Only a writer of the log's schema can announce one.
// It is not part of the server's entry, which guests lack, and which earlier releases read.
type Contact struct {
	Name    string `json:"name"`
	Key     []byte `json:"key,omitempty"`     // public; a process with a certificate has none
	Address string `json:"address,omitempty"` // host:port, if it listens
	// Relayed has the servers that it reaches through the relay, by name. A value is a lasting error, or empty.
	Relayed map[string]string `json:"relayed,omitempty"`

	lease context.Context // ends when the key is withdrawn
	end   context.CancelFunc
}

// ListContacts returns the contacts by name.
func ListContacts(ctx context.Context, store *pgmeta.Store) (map[string]Contact, error) {
	contacts := map[string]Contact{}
	err := store.VisitValuesBelow(ctx, contactsKey, func(value []byte) error {
		var c Contact
		err := json.Unmarshal(value, &c)
		contacts[c.Name] = c
		return err
	})
	return contacts, err
}

// readContacts updates the accepted keys, and closes the connections of all others.
func (n *Network) readContacts(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, listMax)
	defer cancel()
	contacts, err := ListContacts(ctx, n.options.Metadata)
	if err != nil {
		return err
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	for name, c := range n.contacts {
		if _, lasts := contacts[name]; !lasts {
			c.end()
			delete(n.contacts, name)
		}
	}
	for name, c := range contacts {
		if _, known := n.contacts[name]; !known && c.Key != nil {
			c.lease, c.end = context.WithCancel(n.life)
			n.contacts[name] = c
		}
	}
	return nil
}

func (n *Network) contact(name string) Contact {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.contacts[name]
}

// announce keeps this process's contact up to date. The leases report a database that does not answer.
func (n *Network) announce(ctx context.Context, own Contact) {
	key := contactsKey + "/" + own.Name
	for announced := false; ctx.Err() == nil; _ = retry.Sleep(ctx, announceEvery) {
		relayed := n.relayedAt(time.Now())
		if announced && maps.Equal(relayed, own.Relayed) {
			continue
		}

		own.Relayed = relayed
		value, _ := json.Marshal(own)
		_, version, _ := n.options.Metadata.Get(ctx, key) // after an error it is Absent
		_, err := n.options.Metadata.Announce(ctx, key, value, version)
		announced = err == nil
	}
}
