package linkqueues

import (
	"weir/model/mqtt"
	"weir/sim/internal/sites"
)

// addServices gives each site with devices a NATS service. For the rules it is a sensor, but it has no MQTT connection and no will.
func (r *run) addServices() {
	for _, p := range r.places {
		if p.hasDevices {
			r.services = append(r.services, &sensor{device: &device{run: r, place: p, id: "service"}})
		}
	}
}

// post has a service publish a few readings to the MQTT clients. It repeats none, so one without a PubAck may arrive or not.
func (s *sensor) post() {
	r := s.run
	if s.place.disturbedSince(r.Now()) {
		return
	}

	for range r.rand.Between(1, 4) {
		m := s.compose(readings, 1, false)
		r.record(m)
		s.place.admin().RequestAsync(mqtt.QueuedPrefix+toSubject.Replace(m.topic), []byte(m.payload+r.padding), func(answer *sites.Message) {
			if answer.Succeeded() {
				m.acked = r.Now()
				m.see(s.place, m.acked)
			}
		})
	}
}
