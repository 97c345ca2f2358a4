package secure

import (
	"slices"

	"google.golang.org/grpc/metadata"
)

// A process with a policy answers each unary call with this header.
const (
	policyHeader = "waltz-policy"
	policyOn     = "on"
	policyBroken = "broken" // a second value
)

// PolicyHeader returns the header with which a process says that it checks roles, and whether its
// policy file is broken.
func PolicyHeader(broken bool) metadata.MD {
	if broken {
		return metadata.Pairs(policyHeader, policyOn, policyHeader, policyBroken)
	}
	return metadata.Pairs(policyHeader, policyOn)
}

// HasPolicy reports whether the process that answered a unary call checks roles. header is
// what grpc.Header has received in that call.
func HasPolicy(header metadata.MD) bool {
	return slices.Contains(header.Get(policyHeader), policyOn)
}
