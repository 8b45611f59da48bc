package subs

// Screen says which messages of a subscription its receiver has to check, because they could be stored messages that the user is denied.
type Screen uint8

const (
	// Unscreened checks nothing.
	Unscreened Screen = iota
	// ScreenDeliveries checks the stored subject of each delivery of a consumer.
	ScreenDeliveries
	// ScreenInboxes also withholds all messages for inboxes.
	ScreenInboxes
)
