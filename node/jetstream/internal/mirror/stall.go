package mirror

import (
	"fmt"
	"time"

	"weir/model/jsapi"
)

const (
	// stalledAfter is how long a copy hears nothing from the direction of its origin before its info shows an error.
	stalledAfter = 10 * time.Second
	// starvedAfter is the same while bytes arrive from there, which may be those of its next message.
	starvedAfter = 2 * time.Minute
)

// stall returns the error of a follower that gets nothing from its origin although no request has failed, or nil.
func (c *Copier) stall(f *follower) *jsapi.Error {
	since := func(at int64) time.Duration { return time.Duration(c.step.Mono - at).Truncate(time.Second) }

	var waited, silent time.Duration
	advice := "check its server and the link to it"
	switch {
	case f.external != nil && f.external.flow.blocked:
		return jsapi.CodeSourceConsumerFlowControlStalled.Err()
	case f.external != nil && f.external.probe.undelivered:
		return f.role.failure(fmt.Sprintf("stream '%s' responds, but nothing arrives on %s; check that exports and links let that subject pass",
			f.config.Name, f.config.Deliveries(f.isMirror())))
	case f.external != nil:
		advice += fmt.Sprintf(", which must carry %s there, and %s* and %s back",
			f.external.probe.subject, jsapi.ExternalReplyPrefix, f.config.Deliveries(f.isMirror()))
		waited = since(max(f.heard, f.external.began))
		silent = min(waited, since(c.env.LeafReceivedAt(f.group)))
	case f.leaderlessSince != 0 && since(f.leaderlessSince) >= stalledAfter:
		return f.role.failure(fmt.Sprintf("stream '%s' has had no reachable leader for %v; check its servers", f.config.Name, since(f.leaderlessSince)))
	case f.token != 0:
		if f.lag > 0 { // otherwise the request waits for a publish
			waited = since(f.askedAt)
		}
		if f.to != c.config.Server {
			silent = since(max(f.askedAt, c.env.Heard(f.to)))
		}
	}

	if silent < stalledAfter && waited < starvedAfter {
		return nil
	}
	return f.role.failure(fmt.Sprintf("nothing has arrived from stream '%s' for %v; %s", f.config.Name, max(waited, silent), advice))
}
