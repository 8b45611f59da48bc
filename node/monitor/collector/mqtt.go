package collector

import (
	"weir/node/monitor"
	"weir/node/mqtt"
)

// mqttSessions describes the sessions of the accounts for which this server leads them, so that sums over a cluster count each once.
func (v *survey) mqttSessions(accounts []Account) (all []monitor.MQTTSessions) {
	catalog := v.env.Catalog()
	if catalog == nil {
		return nil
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
		}
	}
	return all
}
