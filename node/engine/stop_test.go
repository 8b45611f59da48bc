package engine

import (
	"testing"
	"time"

	"weir/node/event"
)

func TestWillsAndLinksShareTheirTime(t *testing.T) {
	stages := []StopStage{
		{Input: event.PartMQTT, Timeout: PartTimeout},
		{Input: event.Shutdown, Timeout: AnswerTimeout},
		{Input: event.PartLinks, Timeout: LinksTimeout},
	}
	for _, test := range []struct{ willsTake, linksGet time.Duration }{
		{willsTake: 0, linksGet: LinksTimeout},
		{willsTake: PartTimeout, linksGet: LinksTimeout - PartTimeout},
		{willsTake: time.Minute, linksGet: LinksTimeout - PartTimeout}, // the process was paused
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
