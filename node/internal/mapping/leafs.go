package mapping

import (
	"weir/model/jsapi"
	"weir/model/mqtt"
)

// LeafOf returns what the API and monitoring show of a leaf queue, or nil for any other session.
func LeafOf(s *mqtt.SessionInfo) *jsapi.MQTTLeaf {
	switch {
	case s.Leaf == nil:
		return nil
	case s.Leaf.Stream != "":
		return &jsapi.MQTTLeaf{Stream: s.Leaf.Stream}
	default:
		return &jsapi.MQTTLeaf{Name: s.Leaf.Name}
	}
}
