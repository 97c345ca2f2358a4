package backfill

import (
	"log/slog"
	"time"
)

// progressEvery is how often long work logs how far it is.
const progressEvery = 5 * time.Second

type progress struct {
	logger *slog.Logger
	last   time.Time
}

func (k *Keeper) newProgress() *progress { return &progress{k.Logger.Logger, time.Now()} }

func (p *progress) log(message string, args ...any) {
	if time.Since(p.last) >= progressEvery {
		p.last = time.Now()
		p.logger.Info(message, args...)
	}
}
