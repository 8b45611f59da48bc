package totals

import (
	"slices"

	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// client notes the changes that it has asked for without getting a clear answer. It sends all changes with Request or ensure.
type client struct {
	scenario.Client
	story *story
}

func (s *story) connect() *client { return &client{Client: s.Connect(""), story: s} }

// Request implements scenario.Requests.
func (c *client) Request(r scenario.Request) *scenario.Answer {
	a := c.Client.Request(r)
	if !c.story.calm && !isClear(a) {
		c.story.stragglers = true
	}
	return a
}

// isClear reports whether an answer, which may be nil, shows that its request has taken effect or never will.
func isClear(a *scenario.Answer) bool {
	if a == nil || a.Status != 0 {
		return a != nil && a.Status == response.NoResponders
	}
	err := errorOf(a)
	return err == nil || err.Definite() || err.NotStored()
}

// errorOf returns the error of JetStream in an answer, or nil. a may be nil.
func errorOf(a *scenario.Answer) *response.Error {
	var result struct{ Error *response.Error }
	a.Decode(&result)
	return result.Error
}

// ensure is Ensure by way of Request.
func (c *client) ensure(r scenario.Request, expected ...int) {
	for {
		a := c.Request(r)
		err := errorOf(a)
		if a.Succeeded() || err != nil && (slices.Contains(expected, err.ErrCode) || err.IsUnconfirmedDeletion()) {
			return
		}
		c.Retry()
	}
}
