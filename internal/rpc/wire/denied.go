package wire

import "strings"

// denied begins the message of each refusal for a missing role. There is no reason of its own:
// released clients would send again for ever, or misjudge an earlier sending.
const denied = "permission denied: "

// Deny returns the refusal of a call, or of a transaction's first sending, for a missing role. All
// clients take it as final.
func Deny(why error) *Error { return Refuse(Invalid, "%s%v", denied, why) }

// DenyResend is Deny for a transaction that is sent again. An earlier sending may be committed.
// Corrupt is the only final reason after which all clients report the outcome as unknown (I8).
func DenyResend(why error) *Error {
	return Refuse(Corrupt, "%s%v; nothing is damaged, but an earlier sending may be committed", denied, why)
}

// Denial reports whether the message of a refusal says that a role is missing, and returns which.
func Denial(message string) (why string, is bool) { return strings.CutPrefix(message, denied) }
