package bridge

// Callbacks implements Listeners by mapping tokens to functions. Tokens are never reused.
type Callbacks struct {
	broker    Broker
	lastToken uint64
	listeners map[uint64]func(m *Message) bool
	watchers  map[uint64]func(interested bool)
}

// NewCallbacks returns Callbacks without subscriptions or watches.
func NewCallbacks(broker Broker) *Callbacks {
	return &Callbacks{broker: broker, listeners: map[uint64]func(*Message) bool{}, watchers: map[uint64]func(bool){}}
}

// Subscribe calls receive for each message that matches pattern, until Unsubscribe is called with the token.
func (c *Callbacks) Subscribe(a Account, pattern string, receive func(m *Message) bool) (token uint64) {
	c.lastToken++
	c.listeners[c.lastToken] = receive
	a.Listen(c.lastToken, pattern)
	return c.lastToken
}

// Unsubscribe cancels a subscription. Unknown tokens are ignored.
func (c *Callbacks) Unsubscribe(token uint64) {
	delete(c.listeners, token)
	c.broker.Unlisten(token)
}

// Watch calls changed when a subject gains or loses interest, until Unwatch is called with the token. It also returns the current state.
func (c *Callbacks) Watch(a Account, w *Watch, changed func(interested bool)) (token uint64, interested bool) {
	c.lastToken++
	c.watchers[c.lastToken] = changed
	w.Token = c.lastToken
	return w.Token, a.Watch(w)
}

// Unwatch cancels a watch. Unknown tokens are ignored.
func (c *Callbacks) Unwatch(token uint64) {
	delete(c.watchers, token)
	c.broker.Unwatch(token)
}

// Heard implements Listeners.
func (c *Callbacks) Heard(token uint64, m *Message) bool { return c.listeners[token](m) }

// InterestChanged implements Listeners.
func (c *Callbacks) InterestChanged(token uint64, interested bool) { c.watchers[token](interested) }
