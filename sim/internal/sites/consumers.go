package sites

import "weir/linearizability/consumers"

// CheckConsumer fails if the history of a consumer breaks a rule.
func (p *Pair) CheckConsumer(h *consumers.History) {
	for _, v := range h.Check() {
		p.Fail(string(v.Class), "%s", v.Detail)
	}
}
