package app

import (
	"time"

	"github.com/queenmq/queen/services/broker/internal/features/ephemeral"
)

func (e *engine) buildEphemeral() (err error) {
	c := e.cfg.Ephemeral
	e.ephemeral, err = ephemeral.New(ephemeral.Config{
		MaxBytes: c.MaxBytes, QueueMaxBytes: c.QueueMaxBytes, QueueMaxLength: c.QueueMaxLength, LeaseSeconds: c.LeaseS, RetryLimit: c.RetryLimit,
		Idle: time.Duration(c.ImplicitIdleS) * time.Second, RequireGrant: c.RequireGrant, ExemptDefault: c.ExemptDefault, Rate: c.Rate, Burst: c.Burst,
		ParkedPopBytes: e.cfg.ParkedPopBytes(),
	}, ephemeral.Deps{
		Cluster: e.cluster, Suspensions: e.suspensions,
		Store: e.store, Parking: e.pops, Replies: e.pops.Replies, Meter: e.meter("ephemeral"), Logger: e.log,
	})
	return err
}
