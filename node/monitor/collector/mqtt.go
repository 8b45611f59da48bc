package collector

import (
	"strings"

	"weir/model/mqtt"
	"weir/node/internal/mapping"
	"weir/node/monitor"
)

// mqttSessions describes the sessions of the accounts for which this server leads them, so that sums over a cluster count each once.
func (v *survey) mqttSessions(accounts []Account) (all []monitor.MQTTSessions, losses []monitor.MQTTLoss) {
	catalog := v.env.Catalog()
	if catalog == nil {
		return nil, nil
	}
	for i := range accounts {
		entry := catalog.Stream(accounts[i].Name, mqtt.StreamName)
		if entry == nil {
			continue
		}
		if g := v.env.Group(entry.Group); g != nil && g.Leads && g.Stream != nil && g.Stream.MQTT() != nil {
			stats := g.Stream.MQTT().Stats()
			all = append(all, monitor.MQTTSessions{
				Account: accounts[i].Name, Sessions: stats.Sessions, Subscriptions: stats.Subscriptions, Queued: stats.Queued, Retained: stats.Retained,
			})
			losses = appendLosses(losses, accounts[i].Name, g.Stream.MQTT())
		}
	}
	return all, losses
}

// lossesPerAccount bounds the sessions that become labels of a metric.
const lossesPerAccount = 10

func appendLosses(dst []monitor.MQTTLoss, account string, sessions *mqtt.Table) []monitor.MQTTLoss {
	// Labels have to be valid and distinct, and a client may choose the filter of a shared subscription as its id.
	seen := map[string]bool{}
	for _, s := range sessions.MostDropped(lossesPerAccount) {
		name := strings.ToValidUTF8(s.ClientID+mapping.FilterText(s.Shared), "?")
		if !seen[name] {
			seen[name] = true
			dst = append(dst, monitor.MQTTLoss{Account: account, Session: name, Messages: s.Dropped})
		}
	}
	return dst
}
