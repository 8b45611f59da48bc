package step

import "weir/node/event"

// Phase says how far a server is on its way to a graceful stop. It only moves forward, and each phase keeps the restrictions of the
// earlier ones.
//
//	Serving --SIGUSR2--> LameDuck
//	   |                    | SIGTERM, or the last client has been sent away
//	   |                    v
//	   +-----SIGTERM--> ShuttingDown
//	                        | a cluster has taken over the leaderships and connections, or a single server has closed its MQTT clients
//	                        v
//	                     Draining
//	                        | the last requests are answered, and all connections and routes are closed
//	                        v
//	                      Sealed --the disk is idle--> exit
//
// Every wait has a time limit, after which the stop goes on. Engine.StopStages lists the waits for clients and for other servers.
//
// The host drives the stop, in Host.LameDuck and Host.Shutdown. It enters each phase first, and then tells the engine with an input (see
// After). The subsystems of the engine read Context.Phase.
type Phase uint8

// The closed set of phases, in their order.
const (
	// Serving means that no stop has begun.
	Serving Phase = iota
	// LameDuck means that the server accepts no connections, hands over its leaderships, and asks its clients to move. After a grace
	// period it sends them away one by one. A single server begins with all of its MQTT clients.
	LameDuck
	// ShuttingDown means that the server dials no hub, and sends the remaining clients away together. It still executes their requests.
	// The NATS clients and leaf connections of a single server stay, because they have nowhere to go.
	ShuttingDown
	// Draining means that the server ignores new requests. It answers those that it has accepted, and writes its final checkpoints.
	Draining
	// Sealed means that the host passes only the completions of disk operations to the engine.
	Sealed
)

// After returns the phase that follows an input. The engine of a single server skips ShuttingDown, because it has nothing to hand over.
// No input leads to Sealed, which concerns only the host.
func (p Phase) After(input event.InputKind) Phase {
	switch input {
	case event.LameDuck:
		return max(p, LameDuck)
	case event.Leave:
		return max(p, ShuttingDown)
	case event.Shutdown:
		return max(p, Draining)
	default:
		return p
	}
}

// Leaving reports whether a stop of either kind has begun, so that the server wants no new clients and no leaderships.
func (p Phase) Leaving() bool { return p >= LameDuck }

// ShuttingDown reports whether the phase is ShuttingDown or a later one.
func (p Phase) ShuttingDown() bool { return p >= ShuttingDown }

// Draining reports whether the phase is Draining or a later one.
func (p Phase) Draining() bool { return p >= Draining }
