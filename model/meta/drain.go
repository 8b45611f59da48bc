package meta

import (
	"weir/model/command"
	"weir/model/jsapi"
	"weir/spec/ident"
)

// Drain says whether a server is to be emptied. While it is, its replicas move to other servers as far as these can take them.
type Drain string

// The values of Drain.
const (
	// NotDraining is the normal state.
	NotDraining Drain = ""
	// Draining servers get no new replicas.
	Draining Drain = "draining"
	// Evacuated servers get a new replica only if no other server qualifies. Programs that evacuate were written for nats-server, where
	// nothing has to be undone: they must not find their next request refused.
	Evacuated Drain = "evacuated"
)

// SetDrain returns the command that begins or ends the drain of a server. A positive maxMoves changes Machine.MaxMoves.
func SetDrain(server ident.Server, to Drain, maxMoves int) command.Command {
	return (&redistribution{Action: setDrain, Server: server, Drain: to, MaxMoves: maxMoves}).command()
}

func (m *Machine) setDrain(id ident.Server, to Drain) *jsapi.Error {
	server := m.planner.servers[id]
	if server == nil || server.Removed {
		return jsapi.CodeClusterServerNotMember.Err()
	}
	if server.Drain == Draining && to == Evacuated {
		return nil
	}
	next := *server
	next.Drain = to
	m.putServer(&next)
	m.forgetMisfits()
	return nil
}
