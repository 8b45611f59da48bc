package engine

import (
	"weir/node/event"
	"weir/node/internal/step"
)

// reload applies reloaded client settings.
func (e *Engine) reload(r *event.Reload) {
	if len(e.removed) > 0 {
		e.releaseAt = step.Earliest(e.releaseAt, e.step.Mono+int64(releaseDelay))
	}
	if r.Accounts != nil {
		e.reloadClients(r)
		return
	}

	e.config.Cluster.Tags, e.config.Metadata = r.Tags, r.Metadata
	if a := r.Advertised; a != nil {
		e.config.Cluster.Address = a.Address
		e.config.Cluster.ClientURLs, e.config.Cluster.WebURLs = a.ClientURLs, a.WebURLs
	}
	e.SetHoldVersion(r.HoldVersion)
	e.limitStorage(r.Storage)
	e.groups.CheckSpace() // an operator who has freed space reloads in order to restore the default limit
	e.jetstream.SetPendingBytes(r.PendingBytes)
	e.reloadClients(r)
}

// reloadClients applies a reload to the connections, and to the MQTT wills that have outlived theirs.
func (e *Engine) reloadClients(r *event.Reload) {
	e.broker.Reload(r)
	if r.Users != nil {
		e.mqtt.UsersChanged(r.Accounts)
	}
}

// SetLimits applies the server-wide JetStream limits of a reloaded configuration. Data beyond a lowered limit stays, and further
// writes are rejected. The owner calls it before the reload step.
func (e *Engine) SetLimits(next *JetStream) {
	c := &e.config.JetStream
	c.Limits, c.Batches = next.Limits, next.Batches
	c.Limits.Clustered = e.clustered()
	c.RequestQueue = next.RequestQueue
	e.jetstream.SetBatchLimits(c.Batches)
	e.jetstream.SetRequestQueue(c.RequestQueue)
	for _, a := range e.accounts.All() {
		if a.Limits() != nil {
			a.SetLimits(e.storageLimits(a.Name(), &a.Limits().Account))
		}
	}
}
