package integration

import (
	"strings"
	"testing"

	"weir/node/broker/exports"
	"weir/node/engine"
)

// TestLeafNodesShowAnySubject sends leaf messages to internal subjects, with a reply that names another subject for receivers to see.
func TestLeafNodesShowAnySubject(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.Linked = true })
	r.openLeaf(7, `"headers":true`)
	r.open(1, `"headers":true`)
	r.send(1, "SUB s 1\r\n")
	for _, to := range []string{"$JS.FC.S.C.x", "$JS.ACK.S.C.1.1.1.1.0", "$JS.D.API.INFO", "s"} {
		for _, shown := range []string{"x", ".", "$JS.FC.", "$JS.ACK.", "$JS.API.INFO"} {
			r.send(7, "LMSG "+to+" $JS.ACK.S.C.1.1.1.1.0@"+shown+" 0\r\n\r\n")
		}
	}
	if got := r.read(1); !strings.Contains(got, "MSG x 1 ") {
		t.Errorf("a client gets %q", got)
	}
}

// TestMappingsRenameWhatLeafNodesPublish has a leaf node publish to a subject that a mapping renames.
func TestMappingsRenameWhatLeafNodesPublish(t *testing.T) {
	r := newRig(t, func(c *engine.Config) {
		c.Linked = true
		c.Shared = []exports.Account{{Name: "$G", Mappings: []exports.Mapping{{Subject: "old", Destinations: []exports.Destination{{Subject: "new", Weight: 100}}}}}}
	})
	r.openLeaf(7, `"headers":true`)
	r.open(1, `"headers":true`)
	r.send(1, "SUB old 1\r\nSUB new 2\r\nSUB shown 3\r\n")
	r.send(7, "LMSG old 1\r\nx\r\nLMSG old $JS.ACK.S.C.1.1.1.1.0@shown 1\r\ny\r\n")
	if got := r.read(1); got != "MSG new 2 1\r\nx\r\nMSG shown 2 $JS.ACK.S.C.1.1.1.1.0 1\r\ny\r\n" {
		t.Errorf("a client gets %q", got)
	}
}

// TestLeafNodesWithoutPermissionsAskTheAPI has a leaf node that may do everything send a request, as JetStream clients behind it do.
func TestLeafNodesWithoutPermissionsAskTheAPI(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.Linked, c.JetStream.Domain = true, "D" })
	r.openLeaf(7, `"headers":true`)
	r.send(7, "LS+ reply.to\r\n")
	r.send(7, "LMSG $JS.D.API.INFO reply.to 0\r\n\r\n")
	if got := r.read(7); !strings.Contains(got, "LMSG reply.to") || !strings.Contains(got, "account_info_response") {
		t.Errorf("the leaf node gets %q", got)
	}
}

func TestDeliveryWithMalformedSubjectDoesNotSpoilBackups(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.Linked = true })
	r.openLeaf(7, `"headers":true`)
	r.open(1, `"headers":true`)
	r.send(1, "SUB answer 1\r\nSUB chunks 2\r\n")
	const config = `{"name":"S","subjects":["s.>"],"retention":"limits","storage":"file"}`
	r.api("STREAM.CREATE.S", config)
	for _, shown := range []string{"s.a", ".", "s..a", "s."} {
		r.send(7, "LMSG s.x $JS.ACK.O.C.1.1.1.1.0@"+shown+" 0\r\n\r\n")
	}
	if state := r.api("STREAM.INFO.S", "")["state"].(map[string]any); state["messages"] != 1.0 {
		t.Errorf("want only the valid message: %v", state)
	}
	r.expectRestorable(config)
}
