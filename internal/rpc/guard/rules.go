package guard

import "github.com/waltz-log/waltz/internal/rpc/policy"

// rule says who may call a method. The zero value allows nobody.
type rule struct {
	roles policy.Roles // one of them is needed
	scope scope
	audit audit
}

// scope says what the roles are needed for.
type scope uint8

const (
	wholeCall       scope = iota
	ofPartition           // for the partition that the request names
	eachTransaction       // the handler checks them, with [CallOf]
)

// audit says whether a call is an administrative one, which is logged.
type audit uint8

const (
	notLogged audit = iota
	looks           // logged at level debug, as programs ask all the time
	changes         // logged at level info
	sessions        // logged at level info if a policy says that the caller is not a server
)

// rules returns the rule of each method. A method that is missing here is denied to everybody.
func rules() map[string]rule {
	const (
		client       = "/waltz.client.v1.Waltz/"
		admin        = "/waltz.admin.v1.Admin/"
		server       = "/waltz.server.v1.Server/"
		contact      = "/waltz.server.v1.Contact/"
		storage      = "/waltz.storage.v1.Storage/"
		storageAdmin = "/waltz.storage.v1.StorageAdmin/"
		health       = "/grpc.health.v1.Health/"
		// Servers carry out administrative calls, and operators may do so without a server.
		staff = policy.Admin | policy.Member
	)
	all := map[string]rule{}
	add := func(r rule, service string, methods ...string) {
		for _, m := range methods {
			all[service+m] = r
		}
	}
	add(rule{roles: policy.Any}, health, "Check", "List", "Watch")

	add(rule{roles: policy.Any}, client, "Describe", "Kinds", "Declarations", "Ancestors", "Retention")
	add(rule{roles: policy.Read | policy.Admin}, client, "ArchiveReport")
	add(rule{roles: policy.Read, scope: ofPartition}, client, "Subscribe", "Read", "At")
	add(rule{roles: policy.Read | policy.Append | policy.Member, scope: ofPartition}, client, "HighWaterMark") // the next owner asks for it
	add(rule{roles: policy.Append, scope: eachTransaction}, client, "Append")
	add(rule{roles: policy.Append, scope: ofPartition}, client, "Reserve", "ImportIndex")
	add(rule{roles: policy.Append}, client, "DeclareKinds")
	add(rule{roles: policy.Append | policy.Admin}, client, "ReplaceDeclarations")
	add(rule{roles: policy.Admin, audit: changes}, client, "Seal")

	add(rule{roles: policy.Admin, audit: looks}, admin, "Status", "Checksum")
	add(rule{roles: policy.Admin, audit: changes}, admin,
		"PutStorage", "DrainStorage", "RemoveStorage", "Move", "Rebalance", "ForceRecover", "UpdateMetadata", "Prefer", "ForgetServer", "SetRetention")

	add(rule{roles: policy.Member}, server, "HandOver")
	add(rule{roles: policy.Member}, contact, "Ping", "ProbeArchive")
	add(rule{roles: staff}, server, "Leaders")

	add(rule{roles: policy.Member}, storage, "Append")
	add(rule{roles: staff, audit: sessions}, storage, "Open", "Truncate", "Install", "Trim") // a restore and a recovery use them
	add(rule{roles: staff}, storage, "Copy", "Describe", "Confirm", "Read", "At", "Suffix")
	add(rule{roles: staff, audit: looks}, storageAdmin, "ListReplicas", "Checksum", "ScrubState")
	add(rule{roles: staff, audit: changes}, storageAdmin, "CreateReplica", "RemoveReplica", "SetAvailable", "ResetReplica", "Scrub", "Repair")
	return all
}
