package question

import (
	"cmp"
	"slices"
	"time"
)

// Simpler returns the valid questions that are one step smaller, those that save the most first. The settings of servers and streams stay,
// because they are what the user asks about.
func (q *Question) Simpler() (simpler []*Question) {
	text := q.String()
	try := func(change func(*Question)) {
		c := q.clone()
		change(c)
		// Without clients or streams, Parse would add the default ones.
		if parsed, err := Parse([]byte(c.String())); err == nil && parsed.String() != text && len(c.Clients) > 0 && len(c.Streams) > 0 {
			simpler = append(simpler, parsed)
		}
	}

	for i := range q.Clients {
		try(func(c *Question) { c.Clients = slices.Delete(c.Clients, i, i+1) })
	}
	end := time.Duration(0)
	for i, f := range q.Faults {
		try(func(c *Question) { c.Faults = slices.Delete(c.Faults, i, i+1) })
		end = max(end, f.At+f.For)
	}
	try(func(c *Question) { c.Duration = min(c.Duration, end.Truncate(time.Second)+time.Second) })
	for i := range q.Streams {
		try(func(c *Question) { c.Streams = slices.Delete(c.Streams, i, i+1) })
	}

	for i, client := range q.Clients {
		try(func(c *Question) { c.Clients[i].Count = 1 })
		if client.Kind == Consume {
			continue
		}
		messages := cmp.Or(client.Messages, int((q.Duration-client.Start)/client.Every))
		for skipped := messages / 2; skipped > 0 && skipped >= messages/8; skipped /= 2 {
			try(func(c *Question) { c.Clients[i].Messages = messages - skipped })
			try(func(c *Question) {
				c.Clients[i].Messages = messages - skipped
				c.Clients[i].Start += time.Duration(skipped) * client.Every
			})
		}
	}
	return simpler
}
