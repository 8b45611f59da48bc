package integration

import (
	"strings"
	"testing"

	"weir/node/event"
)

func TestAMemoryStreamThatDropsMessagesSinceARestartIsReported(t *testing.T) {
	r := newRig(t, nil).withClient()
	c := &cluster{t: t, rigs: []*rig{r}}
	const consumer = `{"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit"}}`
	r.mustAPI("STREAM.CREATE.FILE", `{"name":"FILE","retention":"interest"}`)
	r.mustAPI("STREAM.CREATE.LIMITS", `{"name":"LIMITS","storage":"memory"}`)
	r.mustAPI("STREAM.CREATE.OLD", `{"name":"OLD","storage":"memory","retention":"interest"}`)
	r.mustAPI("STREAM.DELETE.OLD", "")
	r.mustAPI("STREAM.CREATE.S", `{"name":"S","storage":"memory","retention":"interest"}`)
	c.expectProblems()
	r.mustAPI("CONSUMER.CREATE.S.c", consumer)

	var log string
	r.logged = func(line event.LogLine) { log += line.Text + "\n" }
	r.restart()
	r.withClient()
	c.expectProblems("consumers_gone $G > S")
	if strings.Count(log, "has no consumers after the restart") != 1 || r.health() != healthy {
		t.Errorf("want one warning and good health, got %s and:\n%s", r.health(), log)
	}

	r.mustAPI("CONSUMER.CREATE.S.c", consumer)
	c.expectProblems()
	r.mustAPI("CONSUMER.DELETE.S.c", "")
	c.expectProblems()
}
