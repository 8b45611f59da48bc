package translate

import (
	"maps"
	"slices"
	"time"

	"weir/node/config"
	"weir/transport/tcp"
)

// WebSockets translates what the websocket block says about the HTTP upgrade.
func WebSockets(c *config.Config) (*tcp.WebSockets, error) {
	w := &c.WebSocket
	origins, err := Origins(w.AllowedOrigins)
	if err != nil {
		return nil, err
	}
	sockets := &tcp.WebSockets{
		Timeout: time.Duration(w.HandshakeTimeoutNanos), SameOrigin: w.SameOrigin, Origins: origins, Compression: w.Compression,
		LeafNodes: c.LeafNodes.Port != 0, MQTT: c.MQTT.Port != 0,
		Cookies: tcp.Credentials{JWT: w.JWTCookie, User: w.UserCookie, Password: w.PasswordCookie, Token: w.TokenCookie},
	}
	for _, name := range slices.Sorted(maps.Keys(w.Headers)) {
		sockets.Headers = append(sockets.Headers, tcp.Header{Name: name, Value: w.Headers[name]})
	}
	return sockets, nil
}

// Origins translates a list of the origins of web pages.
func Origins(texts []string) (origins []tcp.Origin, err error) {
	for _, text := range texts {
		origin, err := tcp.ParseOrigin(text)
		if err != nil {
			return nil, err
		}
		origins = append(origins, origin)
	}
	return origins, nil
}
