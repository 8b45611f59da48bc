package multiraft

import (
	"testing"

	"weir/model/meta"
)

// The round trip for which a consumer waits can end after its stream has left the server.
func TestTransferOfAReplicaThatHasEndedIsNotResumed(t *testing.T) {
	for name, end := range map[string]func(*Groups, *Group){"deleted": (*Groups).deleteStream, "moved": dropByFate} {
		s := withStream(t)
		end(s.Groups, s.byID[meta.FirstGroup])
		s.carryOut()

		s.ResumeTransfer(meta.FirstGroup)
		s.flush()
		if len(s.out.Storage) > 0 {
			t.Errorf("%s: the server writes %+v", name, s.out.Storage)
		}
	}
}
