package deadletters

import (
	"fmt"
	"maps"
	"slices"

	"weir/model/jsapi"
)

// originalsAtOnce bounds the messages that are read together. The API cannot tell whether a message exists without sending it.
const originalsAtOnce = 16

// originals has, by the name of a stream, the requests that find the originals of dead letters if the stream still has them.
type originals map[string][]jsapi.MsgGetRequest

// add notes where the original of a dead letter would be. A work queue is no log of events, and removes a message when it is given up.
func (o originals) add(way route, l *Letter) {
	if way.queue.Retention != jsapi.WorkQueueRetention && l.OriginalSeq != 0 {
		o[way.queue.Name] = append(o[way.queue.Name], jsapi.MsgGetRequest{Seq: l.OriginalSeq})
	}
	// The dead letter does not say which sequence the message had in the origin of a source, so any message on its subject counts.
	if way.target != way.queue && way.target.Retention != jsapi.WorkQueueRetention {
		o[way.target.Name] = append(o[way.target.Name], jsapi.MsgGetRequest{LastFor: l.Subject})
	}
}

// streamsWith returns the sorted names of the streams that still have any of the originals.
func (c *Client) streamsWith(o originals) (names []string, err error) {
	for _, name := range slices.Sorted(maps.Keys(o)) {
		for wanted := range slices.Chunk(o[name], originalsAtOnce) {
			messages, err := c.get(name, wanted)
			if err != nil {
				return nil, fmt.Errorf("look for the originals in %s, which --yes skips: %w", name, err)
			}
			if slices.ContainsFunc(messages, func(m *jsapi.StoredMsg) bool { return m != nil }) {
				names = append(names, name)
				break
			}
		}
	}
	return names, nil
}
