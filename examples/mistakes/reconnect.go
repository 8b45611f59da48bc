package mistakes

import (
	"time"

	"github.com/nats-io/nats.go"
)

// ReconnectBriefly is wrong. nats.go closes a connection for good after 60 attempts for each server. That takes two minutes by default, and
// less than a second with this pause. The application survives every broken connection, but stays offline after an outage of all servers.
func ReconnectBriefly() []nats.Option {
	return []nats.Option{nats.ReconnectWait(10 * time.Millisecond), nats.MaxReconnects(nats.DefaultMaxReconnect)}
}

// ReconnectForever never gives up.
func ReconnectForever() []nats.Option {
	return []nats.Option{nats.ReconnectWait(10 * time.Millisecond), nats.MaxReconnects(-1)}
}
