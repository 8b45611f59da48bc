package replica

import (
	"errors"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

// terms lists the terms of entries from index 1 on; 0 stands for a compacted entry.
type terms []uint64

func (t terms) Term(index uint64) (uint64, error) {
	if index > uint64(len(t)) || t[index-1] == 0 {
		return 0, errors.New("not there")
	}
	return t[index-1], nil
}

func TestOtherEntriesAreToldApart(t *testing.T) {
	l := divergenceLog{Terms: terms{0, 0, 2, 2}, Applied: 3, AppliedTerm: 2, Last: 4}
	for _, c := range []struct {
		index, term uint64
		other       bool
	}{{1, 1, false}, {2, 3, true}, {3, 2, false}, {3, 3, true}, {4, 3, false}} {
		m := &pb.Message{Type: pb.MsgApp.Enum(), Index: &c.index, LogTerm: &c.term}
		if err := l.Check(m); errors.Is(err, ErrLogDiverged) != c.other {
			t.Errorf("entry %d of term %d: %v", c.index, c.term, err)
		}
	}
}

func TestAcknowledgementsOfOtherEntriesAreForeign(t *testing.T) {
	l := divergenceLog{Terms: terms{1, 1, 3}, Last: 3}
	for _, c := range []struct {
		index, term     uint64
		foreign, answer bool
	}{{2, 1, false, false}, {3, 3, false, false}, {3, 1, true, true}, {5, 1, true, true}, {5, 0, true, false}, {3, 0, false, false}} {
		m := &pb.Message{Type: pb.MsgAppResp.Enum(), Index: &c.index, LogTerm: &c.term}
		if answer, foreign := l.Foreign(m); foreign != c.foreign || (answer != nil) != c.answer {
			t.Errorf("an acknowledgement of entry %d of term %d: foreign %v, answered with %v", c.index, c.term, foreign, answer)
		}
	}
}
