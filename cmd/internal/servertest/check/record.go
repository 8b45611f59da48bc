package check

import (
	"context"
	"encoding/json"
	"maps"
	"math"
	"net"
	"slices"

	"weir/cmd/internal/servertest/check/proxy"
	"weir/cmd/internal/servertest/judge"
	"weir/cmd/internal/servertest/record"
	"weir/linearizability/history"
)

// Record forwards the clients that connect to listener, and judges their traffic when the time is over or ctx ends. It writes to no stream.
// Violations are in the report; an error means that the check could not be carried out.
func Record(ctx context.Context, o Options, listener net.Listener) (*Report, error) {
	defer listener.Close()
	s, err := open(o)
	if err != nil {
		return nil, err
	}
	defer s.admin.Conn().Close()
	s.log.Partial = true
	// A limit may be lifted while the proxy runs, so the configurations at the end are not enough.
	existing := s.admin.ListStreams(ctx)
	for info := range existing.Info() {
		s.log.Configure(&info.Config)
		s.noteDownServers(info)
	}
	if lacksJetStream(existing.Err()) {
		s.say(noJetStream)
	}
	proxy := &proxy.Proxy{TLS: o.TLS, Account: s.account(), Log: s.log, Say: s.say}
	for _, server := range s.servers {
		proxy.Servers = append(proxy.Servers, server.url)
	}
	s.say("recording: connect the application to nats://%s; Ctrl-C ends the recording and judges it", listener.Addr())
	if err := s.during(ctx, func(ctx context.Context) error { return proxy.Serve(ctx, listener) }); err != nil {
		return nil, err
	}

	streams := s.log.ByStream()
	evidence := judge.Evidence{Log: s.log, Finals: map[string]*record.Final{}}
	for _, name := range slices.Sorted(maps.Keys(streams)) {
		evidence.Finals[name] = s.readTraffic(name, streams[name])
	}
	s.report.decide(evidence)
	return &s.report, nil
}

// account returns the account of the check's own user, or "" if the server does not say.
func (s *session) account() string {
	var info struct{ Data struct{ Account string } }
	m, err := s.admin.Conn().Request("$SYS.REQ.USER.INFO", nil, leaderMax)
	if err != nil || json.Unmarshal(m.Data, &info) != nil {
		return ""
	}
	return info.Data.Account
}

// readTraffic reads back what the operations have stored in a stream; it returns nil if that would prove nothing. It clears the subject
// and the value of publishes that the stream may have changed.
func (s *session) readTraffic(name string, ops []*record.Op) *record.Final {
	from := uint64(math.MaxUint64)
	for _, op := range ops {
		if op.Stored() {
			from = min(from, op.Seq)
		}
	}
	final := s.readBack(name, from)
	rules := s.log.Rules(name)
	if !rules.Known && from != math.MaxUint64 {
		s.report.LeaveOpen("whether stream %s has lost messages, because it is gone, or belongs to another account or domain; "+
			"give the check a user of the application's account, and keep the stream until the check ends", name)
		final = nil
	} else if s.log.Full() { // Messages may have been purged since the recording stopped.
		final = nil
	}
	for _, op := range ops {
		if op.Kind == history.Publish && !rules.StoresUnchanged(op.Subject) {
			op.Subject, op.Value = "", 0
		}
	}
	return final
}
