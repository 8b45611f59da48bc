package broker

import "weir/node/broker/subs"

// postTaker is the subs.PostTaker of an account.
type postTaker Account

// TakePost implements subs.PostTaker.
func (p *postTaker) TakePost(m *subs.Message) bool {
	sessions := p.broker.handlers.MQTT
	keepsSessions := sessions != nil && p.jetStream && p.broker.config.Sessions.Info.JetStream
	if keepsSessions {
		sessions.TakePost((*Account)(p), m)
	}
	return keepsSessions
}
