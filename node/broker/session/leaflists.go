package session

import (
	"weir/model/jsapi"
	"weir/model/subject"
	"weir/node/broker/subs"
)

// Two Weir servers that agree on it in the handshake tell each other the subs.ListCheck of each delivery to an inbox. The usual value takes
// no space. The others stand among the queue groups of the message, as guardedGroup does.
const (
	onTrialGroup     = subs.SpokeGroupPrefix + "trial"
	listIgnoredGroup = subs.SpokeGroupPrefix + "unlisted"
)

// listCheckOf returns the subs.ListCheck of a message that has come over the link.
func (l *leaf) listCheckOf(m *subs.Message) subs.ListCheck {
	switch {
	case !l.remote.marksLists:
		return subs.ListIgnored
	case len(m.Groups) == 0:
	case m.Names(listIgnoredGroup):
		return subs.ListIgnored
	case m.Names(onTrialGroup):
		return subs.ListOnTrial
	}
	return subs.ListChecked
}

// markListCheck adds the subs.ListCheck of a message to the queue groups with which it crosses the link.
func (l *leaf) markListCheck(o *outgoing, m *subs.Message) {
	switch {
	case !l.remote.marksLists, !jsapi.IsAck(o.reply), !subject.IsInbox(o.to):
	case o.exported, m.ListCheck == subs.ListIgnored:
		o.queues = append(o.queues, " "+listIgnoredGroup...)
	case m.ListCheck == subs.ListOnTrial, len(m.Origin) == 0 && !l.session.host.AllowListsBind():
		o.queues = append(o.queues, " "+onTrialGroup...)
	}
}
