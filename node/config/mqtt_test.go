package config

import (
	"strings"
	"testing"
)

func TestTheStartSaysThatMQTTStateStaysOnThisServer(t *testing.T) {
	for name, c := range map[string]struct {
		jetStream JetStream
		domain    string
		want      string
	}{
		"its own JetStream":     {JetStream{Enabled: true}, "", ""},
		"its own domain":        {JetStream{Enabled: true, Domain: "leaf"}, "leaf", ""},
		"no JetStream":          {JetStream{}, "hub", "MQTT clients will be refused"},
		"another domain":        {JetStream{Enabled: true}, "hub", `"js_domain" has no effect`},
		"an account of the hub": {JetStream{Enabled: true, DefaultDomains: map[string]string{"A": "hub"}}, "", `account "A" needs JetStream on this server`},
	} {
		config := Config{JetStream: c.jetStream, MQTT: MQTT{Port: 1883, Domain: c.domain}}
		notices := config.Notices()
		if c.want == "" && len(notices) > 0 || c.want != "" && (len(notices) != 1 || !strings.Contains(notices[0].Text, c.want)) {
			t.Errorf("%s: %v, want %q", name, notices, c.want)
		}
	}
}
