// Package regions runs the layout of docs/operating/regions.md on one Linux machine, and takes sites
// away from it. Its tests need the build tag regions: see make regions, and make check PART=regions.
//
// All programs are real and unchanged. Only the network between the sites is a model: proxies on
// loopback that add a round trip, and hold everything back while a site is cut off.
//
// The model has no jitter, packet loss, limit of bandwidth, TLS or clock skew. A connection to a
// lost site is accepted and stays silent, where a real one would not be accepted. The database of
// keys replicates without delay.
package regions
