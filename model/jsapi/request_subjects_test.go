package jsapi

import "testing"

func TestIsRequest(t *testing.T) {
	requests := []string{
		"$JS.API.INFO", "$JS.API.STREAM.PURGE.S", "$JS.hub.API.STREAM.DELETE.S", "$JS.API.API.STREAM.DELETE.S",
		"$JS.FC.API.STREAM.PURGE.S", "$JS.FC.API.CONSUMER.DELETE.S.c", "$JS.M.API.STREAM.PURGE.S", "$JS.hub.API.DIRECT.GET.KV_b.$KV.b.k",
		"$JS.ACK.S.c.1.1.1.1.0", "$SYS.REQ.SERVER.N.KICK", "$SYS.ACCOUNT.A.CLAIMS.UPDATE",
	}
	for _, subject := range requests {
		if !IsRequest([]byte(subject)) || IsFlowControl([]byte(subject)) {
			t.Errorf("%s does not count as a request", subject)
		}
	}

	others := []string{
		"", "$", "$JS", "$JS.API", "$JS.ACK.", "$JS.hub.API", "$JS.APIS.x", "JS.API.INFO", "_INBOX.a", "$KV.b.k", "$JS.hub.API.$KV.b.k",
		"$JS.hub.API.$OBJ.b.k", "$JS.ADOPTION", "$JS.M.token", "$JS.S.token", "$JS.SNAPSHOT.ACK.API.token.1", "$JS.SNAPSHOT.RESTORE.API.token",
		"$JS.EVENT.ADVISORY.API", "$JSC.R.token", "$SYS._INBOX.N.token", "$SYS.ACCOUNT.A.CONNECT",
		"$JS.FC.S.c.token", "$JS.FC.API.c.token", "$JS.FC.API.STREAM.token", "$JS.FC.API.hash.S.c.token",
	}
	for _, subject := range others {
		if IsRequest([]byte(subject)) {
			t.Errorf("%s counts as a request", subject)
		}
	}
}
