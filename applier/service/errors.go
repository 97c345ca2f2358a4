package service

import "github.com/waltz-log/waltz/applier/service/internal/deploying/registry"

// ErrOutdated means that an instance has ended before a transaction that it does not fully understand. The
// transaction has a kind or a field which the instance lacks, or a newer version of the service writes it into a
// table which the instance lacks.
var ErrOutdated = registry.ErrOutdated
