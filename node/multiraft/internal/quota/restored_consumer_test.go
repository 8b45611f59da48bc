package quota

import (
	"testing"

	"weir/model/command"
)

func TestPendingMessagesOfARestoredConsumerAreNoConfiguration(t *testing.T) {
	restore := command.RestoreConsumerArgs{Name: "c", Config: []byte("{}"), Progress: make([]byte, ProposalBytesMax)}.Command()
	if refused := CheckProposalSize(&restore); refused != nil || restore.ArgsSize() <= ProposalBytesMax {
		t.Errorf("a command of %d bytes: %v", restore.ArgsSize(), refused)
	}
}
