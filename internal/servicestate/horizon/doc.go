// Package horizon has the records with which the idempotency keys of a service expire. Services and
// the operator's tools share it. Package applier/service/internal/deciding/expiry appends the records,
// deletes the keys, and says why that is safe.
//
// # Records
//
// A record is a transaction of the kind waltz.horizon, whose data is a [Record] as JSON. Readers
// skip fields that they don't know. The records of a service in a partition are numbered from 0.
// Each takes the service's fence lock for write, and has the idempotency key
//
//	waltz.horizon:SERVICE:NUMBER
//
// A transaction of that kind without a key is a probe. Its data is {}, and only its
// timestamp matters. In a restored log, its data may also be a [Rest] as JSON. The first such probe
// of a service after the partition's cut says when its horizon began to rest: at the later of that
// time and the timestamp.
//
// Records and probes have the service's signature. So a release that does not know them stops at
// the first one.
//
// # Generations
//
// Record n ends generation n-1 of the partition's requests, and begins generation n. In generation
// 0, a request has the key that it has without any record. In a later one, it has
//
//	waltz.request:SERVICE:GENERATION:KEY     KEY is that of generation 0
//	waltz.request:SERVICE:GENERATION:#HASH   if that has more than 255 bytes
//
// NUMBER and GENERATION have 8 hexadecimal digits. HASH is the first 24 bytes of the SHA-256 of
// KEY, in base64 for URLs.
package horizon
