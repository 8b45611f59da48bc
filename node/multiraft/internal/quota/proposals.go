package quota

import (
	"fmt"

	"weir/model/command"
	"weir/model/jsapi"
)

// ProposalBytesMax bounds the names, configuration and filter of an API request that changes something, whatever max_payload says:
// every replica keeps a configuration in its log, its checkpoints and in memory.
const ProposalBytesMax = 8 << 20

// CheckProposalSize returns the error for a command of the API that is too large to be proposed, or nil.
func CheckProposalSize(c *command.Command) *jsapi.Error {
	size := c.ArgsSize()
	if size <= ProposalBytesMax {
		return nil
	}
	text := fmt.Sprintf("request of %d bytes exceeds the maximum of %d", size, ProposalBytesMax)
	switch c.Kind {
	case command.PutStream:
		return nil // the catalog has accepted it, and its canonical form may be slightly longer
	case command.RestoreConsumer:
		return nil // its size is that of its pending messages, which the restore bounds
	case command.CreateStream, command.UpdateStream:
		return jsapi.CodeStreamInvalidConfig.With(text)
	case command.PutConsumer:
		return jsapi.CodeConsumerCreate.With(text)
	}
	return jsapi.CodeInvalidJSON.With(text)
}
