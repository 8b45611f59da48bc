package api

import (
	"weir/model/jsapi"
	"weir/model/mqtt"
)

// checkSessionStream refuses an update under which the stream of the MQTT sessions would remove queued or retained messages by itself, or
// take no more. Settings that it has already may stay or be relaxed. Other streams pass.
func checkSessionStream(next *jsapi.StreamConfig, s Stream) *jsapi.Error {
	if !changesSessionLimits(s.Config(), next) {
		return nil
	}

	old, state := s.Config(), s.State()
	lowers := func(was, is int64) bool { return is > 0 && (was <= 0 || is < was) }
	// A limit on the number of messages refuses or removes, depending on the policy.
	removesByCount := func(c *jsapi.StreamConfig) int64 {
		if c.Discard == jsapi.DiscardNew {
			return 0
		}
		return c.MaxMsgs
	}

	var setting string
	switch {
	case lowers(int64(old.MaxAge), int64(next.MaxAge)):
		setting = "max_age"
	case lowers(old.MaxMsgsPerSubject, next.MaxMsgsPerSubject):
		setting = "max_msgs_per_subject"
	case lowers(removesByCount(old), removesByCount(next)):
		setting = "max_msgs with the discard policy old"
	case next.Discard != jsapi.DiscardNew && next.MaxBytes > 0 && uint64(next.MaxBytes) < state.Bytes:
		setting = "max_bytes below what is stored"
	case next.Retention != old.Retention && next.Retention != jsapi.LimitsRetention:
		setting = "this retention policy"
	case next.Sealed && !old.Sealed:
		return jsapi.CodeStreamUpdate.With("sealing " + mqtt.StreamName + " would refuse the publishes of MQTT clients for good")
	default:
		return nil
	}
	return jsapi.CodeStreamUpdate.With(setting + " would remove queued and retained MQTT messages; see `weir help mqtt` for ways to free storage")
}

// changesSessionLimits reports whether an update needs checkSessionStream. Others, such as that of the replicas, work without a leader.
func changesSessionLimits(old, next *jsapi.StreamConfig) bool {
	limits := func(c *jsapi.StreamConfig) [7]any {
		return [...]any{c.MaxAge, c.MaxMsgsPerSubject, c.MaxMsgs, c.MaxBytes, c.Discard, c.Retention, c.Sealed}
	}
	return next.Name == mqtt.StreamName && limits(old) != limits(next)
}

// restoreNameInUse returns the refusal of a restore whose stream exists. Deleting that of the sessions does not help while devices connect.
func restoreNameInUse(stream string) *jsapi.Error {
	refusal := *jsapi.CodeStreamNameExistRestoreFailed.Err()
	if stream == mqtt.StreamName {
		refusal.Description += ": any MQTT client creates this stream; see `weir mqtt restore --help`"
	}
	return &refusal
}
