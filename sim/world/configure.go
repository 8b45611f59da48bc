package world

import (
	"weir/model/jsapi"
	"weir/node"
	"weir/node/auth"
	"weir/node/event"
	"weir/spec/assert"
)

// Configure lets change edit the configuration of a server, counted from 0, before each of its later starts and reloads.
func (w *World) Configure(change func(server int, c *node.Config)) {
	w.configure = append(w.configure, change)
}

// configured returns the configuration of the plan with the changes of scenarios.
func (m *machine) configured() node.Config {
	c := m.config()
	for _, change := range m.w.configure {
		change(m.Index, &c)
	}
	if limits := &c.Engine.JetStream.Limits; limits.ServerMaxStore > 0 || limits.ServerMaxMemory > 0 {
		m.w.disturbances.storageLimited = true
	}
	return c
}

// StorageWasLimited reports whether any server has had a max_file_store or a max_memory_store.
func (w *World) StorageWasLimited() bool { return w.disturbances.storageLimited }

// Authenticator returns one that knows further users beside those of the plan.
func (w *World) Authenticator(further ...auth.User) *auth.Authenticator {
	c := w.users()
	if c.NoAuthUser == "" {
		c = auth.Config{Users: []auth.User{{Name: "app"}}, NoAuthUser: "app"}
	}
	c.Users = append(c.Users, further...)

	a, err := auth.New(c)
	if err != nil {
		assert.Unreachable("the users are right: " + err.Error())
	}
	return a
}

// Reload makes a server load its users, accounts and limits again, as package host does. One that is down or paused does nothing.
func (w *World) Reload(server int) {
	m := w.machines[server]
	if m.Node == nil || m.Paused {
		return
	}
	w.trace.Note("reload of " + m.Name)
	m.step() // the readers hand over what they hold before the engine is touched

	c := m.configured().Engine
	if c.JetStream.Enabled {
		m.Node.Engine().SetLimits(&c.JetStream)
	}
	m.Node.Engine().SetAccounts(c.Accounts, c.Shared)

	storage := map[string]*jsapi.AccountLimits{}
	for _, a := range c.Accounts {
		storage[a.Name] = a.JetStream
	}
	m.step(event.Input{Kind: event.Reloaded, Reload: &event.Reload{
		Users: c.Auth, Tags: c.Cluster.Tags, HoldVersion: c.HoldVersion, MQTT: c.MQTT, Storage: storage,
		ControlLineBytes: c.Limits.ControlLineBytes, PayloadBytes: c.Limits.PayloadBytes, PendingBytes: c.Limits.PendingBytes,
		Connections: c.Limits.Connections, AuthTimeoutNanos: c.Limits.AuthTimeoutNanos,
		PingIntervalNanos: c.Limits.PingIntervalNanos, PingsOut: c.Limits.PingsOut,
	}})
}
