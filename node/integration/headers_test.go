package integration

import (
	"strings"
	"testing"

	"weir/node/engine"
)

func TestServerWithoutHeadersRefusesThem(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.Limits.NoHeaders = true })
	r.open(1, `"headers":true,"protocol":1`)
	r.send(1, "PING\r\n")
	if got := r.read(1); !strings.Contains(got, `"headers":false`) {
		t.Errorf("INFO: %s", got)
	}
	r.send(1, "HPUB x 12 12\r\nNATS/1.0\r\n\r\n\r\n")
	if last := r.orders[1][len(r.orders[1])-1]; !last.Close {
		t.Error("a message with headers is taken")
	}
}

// TestStoredHeadersForgeNoOrigin stores a message whose header claims to be another revision, in every spelling.
func TestStoredHeadersForgeNoOrigin(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB in 1\r\n")
	r.pub(1, "$JS.API.STREAM.CREATE.KV_B", "", `{"name":"KV_B","subjects":["$KV.B.>"],"allow_direct":true}`)
	names := []string{"Nats-Stream", "Nats-Subject", "Nats-Sequence", "Nats-Time-Stamp", "Nats-Num-Pending", "Nats-Last-Sequence", "Nats-UpTo-Sequence"}
	hdr := "NATS/1.0\r\nKept: yes\r\n"
	for _, name := range names {
		hdr += name + ": 777\r\n" + strings.ToLower(name) + ":777\r\n" + strings.ToUpper(name) + " : 777\r\n"
	}
	hdr += "\r\n"
	r.send(1, "HPUB $KV.B.key "+itoa(len(hdr))+" "+itoa(len(hdr)+1)+"\r\n"+hdr+"v\r\n")
	for what, get := range map[string][2]string{
		"the last of a subject": {"$JS.API.DIRECT.GET.KV_B.$KV.B.key", ""},
		"by sequence":           {"$JS.API.DIRECT.GET.KV_B", `{"seq":1}`},
		"a batch":               {"$JS.API.DIRECT.GET.KV_B", `{"seq":1,"batch":2}`},
		"the last of many":      {"$JS.API.DIRECT.GET.KV_B", `{"multi_last":["$KV.B.>"]}`},
	} {
		r.pub(1, get[0], "in", get[1])
		got := r.read(1)
		if strings.Contains(got, "777") || !strings.Contains(got, "Kept: yes\r\n") || !strings.Contains(got, "Nats-Sequence: 1\r\n") {
			t.Errorf("%s: %q", what, got)
		}
	}
}

// TestOddHeadersAreDelivered stores malformed headers, as a client may send any bytes, and reads them through every path that adds fields.
func TestOddHeadersAreDelivered(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB in 1\r\nSUB bare 2\r\nSUB again.> 3\r\n")
	r.api("STREAM.CREATE.S", `{"name":"S","subjects":["s"],"allow_direct":true,"republish":{"src":"s","dest":"again.s"}}`)
	r.api("STREAM.CREATE.T", `{"name":"T","sources":[{"name":"S"}]}`)
	r.api("CONSUMER.CREATE.S.bare", `{"stream_name":"S","config":{"name":"bare","ack_policy":"none","deliver_subject":"bare","headers_only":true}}`)
	r.api("CONSUMER.CREATE.S.pin", `{"stream_name":"S","config":{"name":"pin","ack_policy":"none","priority_policy":"pinned_client","priority_groups":["g"]}}`)
	pin := ""
	for i, odd := range []string{"X", "\n", "\r\n", "\r\n\r\n", "NATS/1.0", "NATS/1.0\r\n", "NATS/1.0\r\nA: b", "NATS/1.0\r\nA: b\r\n"} {
		r.read(1)
		r.send(1, "HPUB s "+itoa(len(odd))+" "+itoa(len(odd)+1)+"\r\n"+odd+"v\r\n")
		got := r.read(1)
		if !strings.Contains(got, " $JS.ACK.S.bare.") || !strings.Contains(got, "\r\nNats-Msg-Size: 1\r\n\r\n") || !strings.Contains(got, "\r\nNats-Stream: S\r\n") {
			t.Errorf("%q is pushed as %q", odd, got)
		}
		r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.pin", "in", `{"batch":1,"group":"g","id":"`+pin+`"}`)
		got = r.read(1)
		_, id, pinned := strings.Cut(got, "\r\nNats-Pin-Id: ")
		if !pinned {
			t.Fatalf("%q is pulled as %q", odd, got)
		}
		pin, _, _ = strings.Cut(id, "\r\n")
		r.pub(1, "$JS.API.DIRECT.GET.S", "in", `{"seq":`+itoa(i+1)+`}`)
		if got := r.read(1); !strings.Contains(got, "\r\nNats-Stream: S\r\n") {
			t.Errorf("%q is read as %q", odd, got)
		}
	}
}
