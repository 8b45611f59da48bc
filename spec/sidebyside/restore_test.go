package sidebyside

import (
	"fmt"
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

// restore replaces a small stream by its backup.
func (p *pair) restore(t *testing.T, stream string) {
	if failure := p.replaceByBackup(t, stream, false); failure != "" {
		t.Fatal(failure)
	}
}

// replaceByBackup backs up a small stream, deletes it and restores it; with crosswise, from the other server's backup. The servers choose
// their own subjects for that, so each is asked by itself, but at the same time. It describes a refusal.
func (p *pair) replaceByBackup(t *testing.T, stream string, crosswise bool) (failure string) {
	p.send(receiver, "SUB chunks chunks\r\n")
	defer p.send(receiver, "UNSUB chunks\r\n")
	servers := [2]side{p.reference, p.weir}
	// ask sends to each server what request returns for it, and returns the answers.
	ask := func(request func(i int) (subject, body string)) (answers [2]object) {
		for i, server := range servers {
			subject, body := request(i)
			server.send(caller, publication(subject, "reply.side", "", body))
		}
		p.sleep(pause)
		for i, server := range servers {
			got := deliveries(t, server.read(caller))
			if len(got) == 1 {
				answers[i], _ = decoded(got[0].body).(object)
			}
			if len(got) != 1 || answers[i]["error"] != nil {
				failure += fmt.Sprintf("+%T answers %s\n", server, got)
			}
		}
		return answers
	}
	begun := ask(func(int) (string, string) { return "$JS.API.STREAM.SNAPSHOT." + stream, `{"deliver_subject":"chunks"}` })
	if begun[0]["error"] != nil && begun[1]["error"] != nil {
		return "" // neither has the stream
	}
	var archives [2]string
	for i, server := range servers {
		for _, d := range deliveries(t, server.read(receiver)) {
			if d.sid == "chunks" {
				archives[i] += d.body
			}
		}
	}
	if crosswise && !mirrorsOfDifferentOrigins(begun) {
		slices.Reverse(archives[:])
	}
	ask(func(int) (string, string) { return "$JS.API.STREAM.DELETE." + stream, "" })
	to := ask(func(i int) (string, string) {
		return "$JS.API.STREAM.RESTORE." + stream, encode(object{"config": begun[i]["config"], "state": begun[i]["state"]})
	})
	for _, chunks := range [][2]string{archives, {}} {
		if failure == "" {
			ask(func(i int) (string, string) { return to[i]["deliver_subject"].(string), chunks[i] })
		}
	}
	return failure
}

// mirrorsOfDifferentOrigins reports whether two answers to STREAM.SNAPSHOT describe mirrors whose last messages have different timestamps.
// Weir would rightly refuse to continue the other server's mirror then, because its own origin has never had that message.
func mirrorsOfDifferentOrigins(answers [2]object) bool {
	config, _ := answers[0]["config"].(object)
	first, _ := answers[0]["state"].(object)
	second, _ := answers[1]["state"].(object)
	return config["mirror"] != nil && first["last_ts"] != second["last_ts"]
}

// onlyReferenceRefusesSize reports whether a failure of replaceByBackup is that the reference server holds an old message to the present
// max_msg_size, and that Weir has refused nothing.
func onlyReferenceRefusesSize(failure string) bool {
	return strings.Count(failure, " answers ") == 1 && strings.HasPrefix(failure, fmt.Sprintf("+%T ", &reference{})) &&
		strings.Contains(failure, "exceeds maximum message size")
}

func TestOnlyWeirRestoresAMessageAboveALoweredSizeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPair(t)
		defer p.reference.close()
		p.run(t, `api STREAM.CREATE.S {"name":"S"}
			pub S 0123456789
			api STREAM.UPDATE.S {"name":"S","max_msg_size":5}`)

		if failure := p.replaceByBackup(t, "S", false); !onlyReferenceRefusesSize(failure) {
			t.Fatalf("want a refusal by the reference server alone, got %q", failure)
		}
		if _, got := p.run(t, "api STREAM.INFO.S"); !shows(got, `"messages":1`) {
			t.Errorf("Weir has restored %s", got)
		}
	})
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
