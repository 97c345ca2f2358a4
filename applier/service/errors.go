package service

import (
	"github.com/waltz-log/waltz/applier/service/internal/deploying/peers"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
)

// ErrOutdated means that an instance has ended before a transaction that it does not fully understand. The
// transaction has a kind or a field which the instance lacks, or a newer version of the service writes it into a
// table which the instance lacks.
var ErrOutdated = registry.ErrOutdated

// ErrIncompatible is in the error of a decision whose transaction another service or database could not apply, for
// example because it lacks a field. The error says who lacks what. Its code is [CodeUnavailable], because the
// request can succeed after a deploy. The task of a reaction waits until then.
var ErrIncompatible = peers.ErrIncompatible
