package broker

import "weir/node/broker/msgtrace"

// reportTrace publishes the report of a finished trace.
func (a *Account) reportTrace(t *msgtrace.Trace) {
	b, to := a.broker, []byte(t.Dest)
	if !a.HasInterest(to) {
		return
	}
	if report := t.Report(b.world.ServerInfo(), b.config.Sessions.Limits.PayloadBytes); report != nil {
		a.Send(to, nil, report)
	}
}

// Traces implements subs.Tracer.
func (*domainRequests) Traces() {}
