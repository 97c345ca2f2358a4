package zk

import (
	"context"
	"crypto/sha256"
	"crypto/sha3"
	"encoding/base64"
	"slices"

	zookeeper "github.com/go-zookeeper/zk"
)

// acl says who may do what with a new node. The user is named by each digest that ZooKeeper's setting
// digestAlg can choose. The scheme auth would need only one entry, but would also let in whoever
// has this process's certificate.
func (o Options) acl(permissions int32) []zookeeper.ACL {
	if o.User == "" {
		return zookeeper.WorldACL(permissions)
	}
	acl := zookeeper.DigestACL(permissions, o.User, o.Password) // SHA-1, the default
	secret := []byte(o.User + ":" + o.Password)
	for _, sum := range [][32]byte{sha256.Sum256(secret), sha3.Sum256(secret)} {
		acl = append(acl, zookeeper.ACL{Perms: permissions, Scheme: "digest", ID: o.User + ":" + base64.StdEncoding.EncodeToString(sum[:])})
	}
	return acl
}

// parentACL is the ACL of a node that is only there for those below it, and can't get a value.
// Nodes above the root are everybody's, since other clusters may be beside this one.
func (o Options) parentACL(at string) []zookeeper.ACL {
	const permissions = zookeeper.PermAll &^ zookeeper.PermWrite
	if len(at) < len(o.Root) {
		return zookeeper.WorldACL(permissions)
	}
	return o.acl(permissions)
}

// checkACL warns once if there is a user, and yet everybody can change a key or delete it, which
// ZooKeeper checks at the root. It does not close the nodes: processes without the password may be running.
func (s *Store) checkACL(ctx context.Context, key string) {
	if s.o.User == "" || !s.aclChecked.CompareAndSwap(false, true) {
		return
	}
	for _, at := range []string{s.o.Root, s.o.node(key)} {
		acl, err := repeat(ctx, s.link, func(c *zookeeper.Conn) ([]zookeeper.ACL, error) {
			acl, _, err := c.GetACL(at)
			return acl, err
		})
		if err != nil {
			s.aclChecked.Store(false) // the next read tries again
			return
		}
		if slices.ContainsFunc(acl, func(a zookeeper.ACL) bool { return a.Scheme == "world" && a.Perms&^zookeeper.PermRead != 0 }) {
			s.o.Logger.Warn("everybody can change the cluster's nodes in ZooKeeper: their ACL is older than the user", "node", at,
				"remedy", "give all processes the password, then in zkCli.sh: addauth digest USER:PASSWORD, and setAcl -R "+s.o.Root+" auth::cdrwa")
			return
		}
	}
}
