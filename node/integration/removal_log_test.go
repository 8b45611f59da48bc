package integration

import (
	"strings"
	"testing"

	"weir/node/event"
)

func TestLogNamesWhoHasEmptiedAStream(t *testing.T) {
	c := newCluster(t, 3)
	var lines []string
	for _, r := range c.rigs {
		r.logged = func(line event.LogLine) {
			if strings.Contains(line.Text, "at the request of") {
				lines = append(lines, line.Text)
			}
		}
	}

	for i := range c.rigs { // two of the servers forward the requests
		c.create("S", 3)
		for _, test := range []struct{ words, body, want string }{
			{words: "PURGE", body: `{"keep":1}`},
			{words: "PURGE", body: `{"filter":"S"}`},
			{words: "PURGE", want: "was purged of all its messages (2)"},
			{words: "PURGE", body: `{"filter":"*"}`, want: "was purged of all its messages (2)"},
			{words: "DELETE", want: "was deleted"},
		} {
			lines = nil
			c.expect(0, "S", "x", `"seq"`)
			c.expect(0, "S", "x", `"seq"`)
			c.expect(i, "$JS.API.STREAM."+test.words+".S", test.body, `"success":true`)
			got := strings.Join(lines, "\n")
			named := strings.HasPrefix(got, "Stream '$G > S' "+test.want) && strings.Contains(got, "via "+c.rigs[i].config.ServerName)
			if test.want == "" && got != "" || test.want != "" && (len(lines) != 1 || !named) {
				t.Errorf("%s %s through server %d: the logs have %q, want %q", test.words, test.body, i, got, test.want)
			}
		}
	}
}

func TestLogNamesWhoHasEmptiedTheStreamOfTheMQTTSessions(t *testing.T) {
	r := newTenantRig(t)
	log := ""
	r.logged = func(line event.LogLine) { log += line.Text + "\n" }
	r.pushTenant("own", "news")
	r.open(2, `"user":"own"`)

	for _, test := range []struct{ words, want string }{{"PURGE", "was purged of all its messages (1)"}, {"DELETE", "was deleted"}} {
		r.pub(2, "$MQTT.rmsgs.a", "in", "retained")
		r.pass(1)
		r.pub(2, "$JS.API.STREAM."+test.words+".$MQTT_weir", "in", "")
		r.pass(1)
		if !strings.Contains(log, "Stream 'own > $MQTT_weir' "+test.want+" at the request of") {
			t.Errorf("after %s, the log has %q", test.words, log)
		}
	}
}
