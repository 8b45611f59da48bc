//go:build unix

package bench

import (
	"strconv"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// fleetWorks start many clients at once, as a deploy does, and time a bystander that uses another stream.
var fleetWorks = []work{
	{name: besideWatchers, about: "longest wait of a publish and of a new connection, while 500 watchers of 4,000 keys start; the time of that fleet",
		drive: driveBesideWatchers, unsynced: true},
	{name: besideWorkers, about: "the same, while 200 workers each consume a backlog of 2,000 messages",
		drive: driveBesideWorkers, unsynced: true},
	{name: besideDownloads, about: "the same, while 50 clients get an object of 16 MB",
		drive: driveBesideDownloads, unsynced: true},
}

const (
	besideWatchers  = "beside-watchers"
	besideWorkers   = "beside-workers"
	besideDownloads = "beside-downloads"

	fleetWorkers   = 200
	fleetDownloads = 50

	// The backlogs follow Options.Stored.
	storedPerWatchedKey  = 250
	storedPerJob         = 500
	objectBytesPerStored = 16

	// fleetPatience replaces the timeouts of the clients, so that a long wait is a figure and not an error.
	fleetPatience = time.Minute
)

func driveBesideWatchers(t *trial) (sample, error) {
	_, js, err := t.bucket()
	if err != nil {
		return nil, err
	}
	keys := max(t.Stored/storedPerWatchedKey, 1)
	w := &window{js: js, payload: payload}
	for i := range keys {
		if err := w.publish("$KV." + bucket + ".key" + strconv.Itoa(i)); err != nil {
			return nil, err
		}
	}
	if err := w.drain(); err != nil {
		return nil, err
	}

	return t.besideFleet(fleetPlan{Work: besideWatchers, Clients: watchers, Backlog: keys})
}

func driveBesideWorkers(t *trial) (sample, error) {
	jobs := max(t.Stored/storedPerJob, 1)
	js, err := t.loaded(jobs)
	if err != nil {
		return nil, err
	}
	for i := range fleetWorkers {
		if _, err := js.CreateConsumer(t.ctx, streamName, jetstream.ConsumerConfig{Durable: strconv.Itoa(i)}); err != nil {
			return nil, err
		}
	}

	return t.besideFleet(fleetPlan{Work: besideWorkers, Clients: fleetWorkers, Backlog: jobs})
}

func driveBesideDownloads(t *trial) (sample, error) {
	if _, err := t.storeObject(objectBytesPerStored * t.Stored); err != nil {
		return nil, err
	}

	return t.besideFleet(fleetPlan{Work: besideDownloads, Clients: fleetDownloads})
}

// besideFleet runs a fleet. Its figures are the longest waits of a publish and of a new connection, and the time of the whole fleet.
func (t *trial) besideFleet(plan fleetPlan) (sample, error) {
	js, _, err := t.streamAs(jetstream.StreamConfig{Name: bystanderStream})
	if err != nil {
		return nil, err
	}
	if err := t.awaitReplicas(js, bystanderStream); err != nil {
		return nil, err
	}
	plan.CAFile = t.caFile()
	for _, n := range t.nodes {
		plan.URLs = append(plan.URLs, n.URL())
	}

	var took time.Duration
	b := bystander{publishURL: js.Conn().ConnectedUrl(), connectURLs: plan.URLs, caFile: plan.CAFile}
	longest, err := b.during(t.ctx, func() (err error) {
		took, err = plan.runWith(t.ctx, t.Fleet)
		return err
	})

	return sample{
		{work: t.work + "-publish", unit: "ms", value: longest.publish.Seconds() * 1e3},
		{work: t.work + "-connect", unit: "ms", value: longest.connect.Seconds() * 1e3},
		{work: t.work + "-fleet", unit: "ms", value: took.Seconds() * 1e3},
	}, err
}
