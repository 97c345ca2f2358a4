// Package access is the HTTP server in front of the gateway and the console. It decides who may
// send which request, and how often.
//
// A server is in one of two modes:
//
//   - Without a policy, it asks for no credentials. So it listens only on a loopback address, and
//     answers only under a name of that address. Another name would be one that a foreign site
//     has pointed at this machine.
//   - With a policy, it uses TLS. A caller shows a certificate or a token, and a table says which
//     roles each route needs. A route that the table lacks is refused.
//
// In both modes it refuses what a foreign web page makes a browser send. A browser reaches
// loopback addresses, and adds a certificate or a password by itself.
//
// The handlers behind it limit the sizes of requests and the time of their answers.
//
// A browser sends its token as a Basic password. So the server needs no sessions and no cookies, and
// no script sees the token.
package access
