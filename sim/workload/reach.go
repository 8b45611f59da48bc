package workload

import "strings"

// reach holds the streams that the clients of a scenario have named to the API. Only damage to these excuses the scenario. A nil reach
// stands for one that leaves damaged streams out by itself.
type reach struct{ named map[string]bool }

// note records the tokens of a request's subject, among which is the name of its stream.
func (r *reach) note(subject string) {
	if rest, ok := strings.CutPrefix(subject, "$JS."); ok && r != nil {
		for token := range strings.SplitSeq(rest, ".") {
			r.named[token] = true
		}
	}
}

// has reports whether the scenario may depend on a stream. Nobody names the server's own streams, such as that of MQTT.
func (r *reach) has(stream string) bool {
	return r != nil && (r.named[stream] || strings.HasPrefix(stream, "$"))
}

// mirrorDamaged reports whether damage may reach a mirror of the plan or its origin.
func (l *Workload) mirrorDamaged(i int) bool {
	m := &l.plan.Mirrors[i]
	return l.world.Damaged(func(stream string) bool { return stream == m.Name || stream == l.plan.Streams[m.Stream].Name })
}
