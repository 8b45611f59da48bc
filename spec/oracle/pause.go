package oracle

import "weir/model/jsapi"

// Pause suspends deliveries until the given time, or resumes them if it is 0 or in the past. Nothing else is suspended.
func (c *Consumer) Pause(now, until int64) {
	config := c.Config.WithPause(nil)
	if until != 0 {
		config = c.Config.WithPause(new(jsapi.Time(until)))
	}
	if !config.Equal(c.Config) {
		c.settle()
		c.Config, c.paused = config, until > now
	}
}

// resume ends a pause whose time is over.
func (c *Consumer) resume(now int64) {
	if c.paused && int64(*c.Config.PauseUntil) <= now {
		c.paused = false
	}
}
