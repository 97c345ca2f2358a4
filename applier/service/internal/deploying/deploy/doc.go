// Package deploy decides which programs may use the tables of a service. It owns the service's
// deploy metadata, which is stored beside the high-water marks. Package registry has the rules.
//
// [Metadata.Start] checks a program when it starts, records what it declares, and creates what is
// missing. [Metadata.Admit] checks each batch within its SQL transaction. A start changes the
// metadata only while it has locked all high-water marks, and each batch reads it after it has locked
// its own. So no instance applies a batch by old metadata.
//
// [Metadata.Preview] runs the checks of a start without any write, also where no table exists yet.
//
// With FromNowOn or Ignore, the serving release's own transactions can be the first use of a part.
// Such a start is deferred until the checks of the takeover have passed: see [Metadata.Complete].
//
// Nullable columns and indexes are added in place. Other instances may write the table without a new
// column until its first value, which [Metadata.Announce] or a batch records. The start and
// [Metadata.CheckSnapshot] verify that they have left no value out: see package nullcheck.
package deploy
