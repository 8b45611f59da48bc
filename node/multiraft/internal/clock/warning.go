package clock

import (
	"fmt"
	"time"
)

// Warning explains why the local clock is being ignored, or returns "" if it is used.
func (c *Clock) Warning() string {
	ahead := c.Ahead()
	switch {
	case c.InDoubt():
		return fmt.Sprintf("the clock of this server has leapt ahead by %v, as after a suspend, and no other server has confirmed that; "+
			"its streams hold writes back for up to that long; reconnect it to its cluster, or correct this clock",
			time.Duration(ahead).Round(time.Millisecond))
	case ahead > 0:
		return fmt.Sprintf("the clock of this server is %v ahead of the majority; streams use the majority's time; correct this clock",
			time.Duration(ahead).Round(time.Millisecond))
	case ahead < 0:
		return fmt.Sprintf("the clock of this server is %v behind the majority; streams use the majority's time; correct this clock",
			time.Duration(-ahead).Round(time.Millisecond))
	}
	return ""
}
