package sim

import (
	"strings"
	"testing"

	"weir/sim/plan"
	"weir/sim/plants"
)

// singleClientSearch is how many seeds may pass before single clients notice a fault that concerns them.
const singleClientSearch = 100

func TestSingleClientsNoticePlants(t *testing.T) {
	for _, plant := range []string{"purge-moves-cursor", "ack-floor-ahead"} {
		t.Run(plant, func(t *testing.T) {
			plants.Put(t, plant)
			for seed := range uint64(singleClientSearch) {
				p := plan.Generate(seed, plan.Options{})
				if len(p.Solos) == 0 {
					continue
				}
				p.Plant, p.Ops, p.Faults, p.Consumers, p.Queues, p.Mirrors, p.Rebirths, p.Medley = plant, nil, nil, nil, nil, nil, nil, nil
				// The oracle that carries out the stream's log may notice it before an answer tells the client.
				if class := Run(p, Options{}).Class(); strings.HasPrefix(class, "solo-") || class == "oracle" {
					return
				}
			}
			t.Fatalf("not noticed within %d seeds", singleClientSearch)
		})
	}
}
