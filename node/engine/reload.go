package engine

import "weir/node/event"

// reload applies reloaded client settings.
func (e *Engine) reload(r *event.Reload) {
	e.config.Cluster.Tags = r.Tags
	e.limitStorage(r.Storage)
	if e.api != nil {
		e.api.SetPendingBytes(r.PendingBytes)
	}
	e.broker.Reload(r)
}
