package sidebyside

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

// side is either of the two servers.
type side interface {
	send(client int, text string)
	read(client int) string
}

// ask sends a request to one server and returns what the caller gets.
func (p *pair) ask(t *testing.T, to side, subject, header, body string) []delivery {
	to.send(caller, publication(subject, "reply.side", header, body))
	p.sleep(pause)
	return deliveries(t, to.read(caller))
}

// restore replaces a small stream by its backup. The servers choose their own subjects for that, so each is asked by itself.
func (p *pair) restore(t *testing.T, stream string) {
	p.send(receiver, "SUB chunks chunks\r\n")
	defer p.send(receiver, "UNSUB chunks\r\n")
	for _, server := range []side{p.reference, p.weir} {
		begun := decoded(p.ask(t, server, "$JS.API.STREAM.SNAPSHOT."+stream, "", `{"deliver_subject":"chunks"}`)[0].body).(object)
		chunks := deliveries(t, server.read(receiver))
		p.ask(t, server, "$JS.API.STREAM.DELETE."+stream, "", "")
		request := encode(object{"config": begun["config"], "state": begun["state"]})
		to := decoded(p.ask(t, server, "$JS.API.STREAM.RESTORE."+stream, "", request)[0].body).(object)["deliver_subject"].(string)
		for _, chunk := range chunks {
			if answer := p.ask(t, server, to, "", chunk.body); len(answer) != 1 || shows(answer, `"error"`) {
				t.Fatalf("%T answers a chunk with %s", server, answer)
			}
		}
	}
}

func TestBackupsAndRestoresAreReportedAlike(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPair(t)
		defer p.reference.close()
		want, got := p.run(t, "api STREAM.CREATE.S {\"name\":\"S\"}\npub S x\nrestore S")
		reports := func(all []delivery) (subjects []string) {
			for _, d := range all {
				if strings.Contains(d.subject, ".SNAPSHOT_") || strings.Contains(d.subject, ".RESTORE_") {
					subjects = append(subjects, d.subject+" "+decoded(d.body).(object)["type"].(string))
				}
			}
			return slices.Sorted(slices.Values(subjects))
		}
		if len(reports(want)) != 4 || !slices.Equal(reports(want), reports(got)) {
			t.Errorf("reference %s\nweir %s", reports(want), reports(got))
		}
	})
}

// TestStreamIdentityIsChecked has a sourcing consumer name the wrong identity of a stream, and then the one that the error tells.
func TestStreamIdentityIsChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPair(t)
		defer p.reference.close()
		p.run(t, `api STREAM.CREATE.S {"name":"S"}`)
		for _, server := range []side{p.reference, p.weir} {
			create := func(identity string) object {
				answer := p.ask(t, server, "$JS.API.CONSUMER.CREATE.S.c", withFields("", "Nats-Stream-Identity: "+identity+"\r\n"),
					`{"stream_name":"S","config":{"name":"c","deliver_subject":"to","direct":true,"sourcing":true}}`)
				failure, _ := decoded(answer[0].body).(object)["error"].(object)
				return failure
			}
			failure := create("other")
			if failure["err_code"] != 10225.0 {
				t.Fatalf("%T: the wrong identity gives %v", server, failure)
			}
			_, identity, _ := strings.Cut(failure["description"].(string), ": ")
			if failure = create(identity); failure != nil {
				t.Errorf("%T: identity %q gives %v", server, identity, failure)
			}
		}
	})
}
