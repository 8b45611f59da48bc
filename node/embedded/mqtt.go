package embedded

import (
	"cmp"
	"net"
	"strconv"

	"weir/node/config"
	"weir/node/host"
	"weir/node/monitor"
	"weir/transport/tcp"
)

// MQTTURL returns the URL for MQTT clients, "tcp://HOST:PORT" or with TLS "tls://HOST:PORT". It is "" unless the configuration has an mqtt block
// with a port, such as `mqtt { listen: "127.0.0.1:-1" }`.
func (s *Server) MQTTURL() string {
	p := s.process.Load()
	addr := p.host.MQTTAddr()
	if addr == nil {
		return ""
	}
	if p.MQTT.TLS != nil {
		return "tls://" + dialable(mqttHost(&p.Config), addr)
	}
	return "tcp://" + dialable(mqttHost(&p.Config), addr)
}

// mqttHost is where MQTT clients are accepted.
func mqttHost(c *config.Config) string { return cmp.Or(c.MQTT.Host, config.DefaultHost) }

func mqttScheme(tls bool) string {
	if tls {
		return "tls"
	}
	return "mqtt"
}

// hostMQTT returns the host's settings for the MQTT port, or nil if MQTT is disabled.
func hostMQTT(c *config.Config) (*host.MQTT, error) {
	if c.MQTT.Port == 0 {
		return nil, nil
	}
	guard, err := listenerTLS(c.MQTT.TLS)
	if err != nil {
		return nil, err
	}
	if guard != nil {
		guard.First = true
	}
	return &host.MQTT{Listen: net.JoinHostPort(mqttHost(c), strconv.Itoa(max(c.MQTT.Port, 0))), Guard: guard}, nil
}

// mqttGuard returns the TLS settings of the MQTT port, or nil.
func (s *settings) mqttGuard() *tcp.Guard {
	if s.mqtt == nil {
		return nil
	}
	return s.mqtt.Guard
}

// announceMQTT writes where MQTT clients are accepted.
func (p *process) announceMQTT() {
	if addr := p.host.MQTTAddr(); addr != nil {
		p.log.Info("Listening for MQTT clients on " + mqttScheme(p.mqttGuard() != nil) + "://" + listening(mqttHost(&p.Config), addr))
	}
}

// shownMQTT returns the mqtt block as monitoring shows it.
func shownMQTT(s *settings, h *host.Host) monitor.MQTT {
	m := &s.MQTT
	if m.Port == 0 {
		return monitor.MQTT{}
	}
	shown := monitor.MQTT{Host: mqttHost(&s.Config), Port: m.Port, NoAuthUser: m.NoAuthUser, Domain: m.Domain, MaxAckPending: m.MaxAckPending}
	shown.AckWait = int64(m.AckWait)
	if m.AuthTimeout != 0 {
		shown.AuthTimeout = monitor.Seconds(int64(m.AuthTimeout))
	}
	if h != nil {
		shown.Port = h.MQTTAddr().(*net.TCPAddr).Port
	}
	if m.TLS != nil {
		shown.TLSMap = m.TLS.VerifyAndMap
		shown.TLSTimeout = monitor.Seconds(m.TLS.TimeoutNanos)
		shown.Pinned = m.TLS.Pinned
		shown.CertificateEnd = certificateExpiry(s.mqttGuard())
	}
	return shown
}
