// Package secure protects gRPC connections with mutual TLS: both sides prove with a
// certificate who they are, and each checks the other's against the same authorities.
//
// Three files say everything: the certificates of the authorities (tls-ca), the process's own
// certificate (tls-cert) and its private key (tls-key). They have these names in flags, in
// configuration files and in addresses. A process uses the same three to listen and to connect.
//
// # Renewal
//
// Certificates are renewed while processes run. So every handshake first reads the files
// again. They are small, and a handshake costs far more than reading them. There is no timer
// and no watch on a folder, which would miss changes on some file systems.
//
// A new certificate may be written a moment before its key. Then the two don't match, and the
// identity goes on with what it had, until a later handshake finds a pair that does. The same
// holds for files that are empty, missing or damaged for a while. Connections that exist are
// not affected by a renewal.
//
// # Errors
//
// gRPC turns the error of a handshake into text. So these errors begin with a fixed word, by
// which [Cause] finds them again in the error of a call. In TLS 1.3 a client has finished its
// handshake before the server checks its certificate. It learns of a refusal when it reads for
// the first time, so that read is looked at, too. A client without TLS learns in the same way
// that the server wants TLS.
package secure
