package engine

import (
	"testing"
	"time"

	"weir/node/event"
)

func TestWillsAndLinksShareTheirTime(t *testing.T) {
	stages := []StopStage{
		{Input: event.PartMQTT, Timeout: longestWillsTimeout},
		{Input: event.Shutdown, Timeout: AnswerTimeout},
		{Input: event.PartLinks, Timeout: LinksTimeout},
	}
	for _, test := range []struct{ willsTake, linksGet time.Duration }{
		{willsTake: 0, linksGet: LinksTimeout},
		{willsTake: PartTimeout, linksGet: LinksTimeout - PartTimeout},
		{willsTake: time.Minute, linksGet: LinksTimeout - PartTimeout},
	} {
		var linksGot time.Duration
		RunStages(stages, func(stage StopStage) time.Duration {
			switch stage.Input {
			case event.PartMQTT:
				return test.willsTake
			case event.PartLinks:
				linksGot = stage.Timeout
			}
			return stage.Timeout
		})
		if linksGot != test.linksGet {
			t.Errorf("after wills that take %v, the links get %v; want %v", test.willsTake, linksGot, test.linksGet)
		}
	}
}

func TestOnlyALargeFleetProlongsTheStop(t *testing.T) {
	for devices, want := range map[int]time.Duration{
		0:         700 * time.Millisecond,
		100:       750 * time.Millisecond,
		9000:      5200 * time.Millisecond,
		1_000_000: 6 * time.Second,
	} {
		if got := willsTimeout(devices); got != want {
			t.Errorf("the wills of %d devices get %v, want %v", devices, got, want)
		}
	}
}
