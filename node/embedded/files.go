package embedded

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
)

// writePid stores the process id.
func writePid(file string) error {
	if file == "" {
		return nil
	}
	if err := os.WriteFile(file, []byte(strconv.Itoa(os.Getpid())), 0o660); err != nil {
		return fmt.Errorf("could not write pidfile: %w", err)
	}
	return nil
}

// portsFile tells scripts where the server listens: a list of URLs for each kind of port.
type portsFile struct {
	Nats       []string `json:"nats,omitempty"`
	Monitoring []string `json:"monitoring,omitempty"`
	Cluster    []string `json:"cluster,omitempty"`
	WebSocket  []string `json:"websocket,omitempty"`
	MQTT       []string `json:"mqtt,omitempty"`
	LeafNodes  []string `json:"leafnodes,omitempty"`
	Profile    []string `json:"profile,omitempty"`
}

// listeners holds a server's listen addresses; nil for a closed port. URLs indicate where TLS is required.
type listeners struct {
	client, monitoring, cluster, web, mqtt, leafs, profile net.Addr
	clientTLS, clusterTLS, webTLS, mqttTLS, monitoringTLS  bool
}

func scheme(tls bool) string {
	if tls {
		return "tls"
	}
	return "nats"
}

func httpScheme(tls bool) string {
	if tls {
		return "https"
	}
	return "http"
}

func webScheme(tls bool) string {
	if tls {
		return "wss"
	}
	return "ws"
}

// writePorts stores the addresses in dir and returns the name of the file; "" when dir is "".
func writePorts(dir string, l listeners) (string, error) {
	if dir == "" {
		return "", nil
	}
	p := portsFile{Nats: urls(scheme(l.clientTLS), l.client), Cluster: urls(scheme(l.clusterTLS), l.cluster)}
	p.WebSocket, p.LeafNodes = urls(webScheme(l.webTLS), l.web), urls("nats", l.leafs)
	p.MQTT = urls(mqttScheme(l.mqttTLS), l.mqtt)
	p.Monitoring, p.Profile = urls(httpScheme(l.monitoringTLS), l.monitoring), urls("http", l.profile)
	text, err := json.Marshal(p)
	if err != nil {
		return "", err
	}
	name := filepath.Join(dir, fmt.Sprintf("%s_%d.ports", executable(), os.Getpid()))
	// Readers must never see a partial file.
	whole := name + ".new"
	if err := os.WriteFile(whole, text, 0o666); err != nil {
		return "", fmt.Errorf("could not write ports file: %w", err)
	}
	return name, os.Rename(whole, name)
}

// urls lists under which URLs an address can be reached: one, or one per address of the machine when it is a wildcard.
func urls(scheme string, addr net.Addr) []string {
	tcp, ok := addr.(*net.TCPAddr)
	if !ok {
		return nil
	}
	format := func(ip string) string {
		return scheme + "://" + net.JoinHostPort(ip, strconv.Itoa(tcp.Port))
	}
	if !tcp.IP.IsUnspecified() {
		return []string{format(tcp.IP.String())}
	}
	var list []string
	own, err := net.InterfaceAddrs()
	if err != nil {
		return []string{format("127.0.0.1")}
	}
	for _, a := range own {
		if n, ok := a.(*net.IPNet); ok && !n.IP.IsLinkLocalUnicast() {
			list = append(list, format(n.IP.String()))
		}
	}
	return list
}

// listening formats a listen address from the configured host and the port actually bound.
func listening(host string, addr net.Addr) string {
	if tcp, ok := addr.(*net.TCPAddr); ok {
		return net.JoinHostPort(host, strconv.Itoa(tcp.Port))
	}
	return addr.String()
}
