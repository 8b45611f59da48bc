package session

import (
	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/node/auth"
)

// Describe returns the client information for events and services.
func (s *Session) Describe() *advisory.ClientInfo {
	stats, connect, identity := s.Stats(), s.Connect(), s.Identity()
	start := jsapi.Time(stats.StartWall)
	info := &advisory.ClientInfo{
		Start: &start, Host: s.Address(), ID: s.ID(), Account: identity.Account, User: identity.ShownUser(), IssuerKey: identity.Issuer,
		JWT: identity.JWT, NameTag: identity.AccountTag, Tags: identity.Tags, Name: connect.Name, Lang: connect.Lang, Version: connect.Version,
		RTT: stats.RoundTripNanos, Kind: "Client", ClientType: "nats",
	}
	switch s.Way() {
	case auth.WebSocket:
		info.ClientType = "websocket"
	case auth.MQTT, auth.MQTTWebSocket:
		info.ClientType, info.MQTTClient = "mqtt", s.mqtt.clientID
	case auth.LeafNode, auth.LeafWebSocket:
		info.Kind, info.ClientType = "Leafnode", ""
	}
	return info
}
