package jetstream

import (
	"weir/node/jetstream/internal/api"
	"weir/node/jetstream/internal/delivery"
	"weir/node/jetstream/internal/forward"
	"weir/node/jetstream/internal/mirror"
)

type (
	// API answers requests on $JS.API.
	API = api.API
	// APIBackend is what the API reads and changes.
	APIBackend = api.Backend
	// APIConfig configures the API.
	APIConfig = api.Config
	// APIState is the state that the API reads.
	APIState = api.State
	// DeliveryConfig configures delivery.
	DeliveryConfig = delivery.Config
	// Forwarder carries traffic to the leaders of groups.
	Forwarder = forward.Forwarder
	// ForwarderDeps is what a Forwarder uses.
	ForwarderDeps = forward.Parts
	// Relay forwards messages in order.
	Relay = forward.Relay
	// Copier runs mirrors and sources.
	Copier = mirror.Copier
)

// The constructors of the parts that the engine wires.
var (
	NewAPI       = api.New
	NewForwarder = forward.New
)
