package jetstream

import (
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/node/multiraft"
)

// The state machine of a held stream (see jsapi.ExchangeRequest) knows only that it is sealed. But a seal is final, and a hold is not. So
// the leader keeps clients and the other parts of the server from giving up on a message because of a hold.

// isHeld reports whether a command that the leader of a stream proposes now could be applied during a hold. The catalog knows of a hold
// before the stream does, unless this server's catalog lags.
func isHeld(g *multiraft.Group) bool { return g.Entry.Config.Held() || g.Stream.Config().Held() }

// temporaryIfHeld returns the result of a command, with a temporary error if a hold has refused the command. With the error of a seal, an
// MQTT publish would be acknowledged and dropped; see package handover.
func temporaryIfHeld(g *multiraft.Group, result *effect.Effect) *effect.Effect {
	// The same entry may have ended the hold. No seal ever ends, so a stream without one has refused because of a hold.
	if result.Err == nil || g.Stream == nil || !jsapi.CodeStreamSealed.Is(result.Err) || g.Stream.Config().Released().Sealed {
		return result
	}
	temporary := *result
	temporary.Err = jsapi.StreamHeld()
	return &temporary
}
