//go:build unix

package torture

import "weir/cmd/internal/servertest/testbed"

// Stream implements nemesis.Workload. It prefers the main stream.
func (l *load) Stream(draw uint64) string {
	if draw%3 == 0 {
		return mainStream
	}
	streams := l.run.options.steadyStreams()
	return streams[draw/3%uint64(len(streams))]
}

// Consumer implements nemesis.Workload.
func (l *load) Consumer(draw uint64) (stream, consumer string) {
	return mainStream, consumers[draw%uint64(len(consumers))].Name
}

// Streams implements nemesis.Workload.
func (l *load) Streams() []testbed.Stream {
	all := l.run.options.steadyReplicas()
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.small {
		all = append(all, testbed.Stream{Name: l.small[i].name, Replicas: l.small[i].replicas})
	}
	return all
}

// Burst implements nemesis.Workload.
func (l *load) Burst() {
	for range stormers {
		select {
		case l.run.storm <- struct{}{}:
		default: // the previous burst has not ended
		}
	}
}

// observer implements nemesis.Observer.
type observer struct{ run *run }

func (o observer) Now() int64                        { return o.run.log.Now() }
func (o observer) Logf(format string, args ...any)   { o.run.say(format, args...) }
func (o observer) Changed(quorum bool, cause string) { o.run.outages.change(o.Now(), quorum, cause) }
func (o observer) Scaling(on bool)                   { o.run.outages.excuse(o.Now(), on) }
func (o observer) Failed(err error)                  { o.run.wrong("%v", err) }

func (o observer) Overdue(err error) {
	o.run.mu.Lock()
	defer o.run.mu.Unlock()
	o.run.late = append(o.run.late, err.Error())
}
