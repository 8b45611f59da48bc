package mirror

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/rules"
	"weir/model/stream"
	"weir/node/internal/step"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// fakeStream is a stream whose replicas are one machine, led by one of the servers.
type fakeStream struct {
	group   ident.Group
	entry   *meta.Stream
	machine *stream.Machine
	leader  ident.Server // 0: no leader
	term    uint64
	stored  map[uint64]msgstore.Msg
	batch   []byte // commands that are proposed
	done    []func(*effect.Effect)
}

// fakeWorld is three servers that share streams and a clock. Frames, proposals and reads wait until settle carries them out.
type fakeWorld struct {
	servers  []*fakeServer
	streams  []*fakeStream // in the order of their creation
	step     step.Context
	groups   ident.Group
	log      []string // frames that travelled
	cold     bool     // messages are read in a later step
	damaged  uint64   // the sequence of a message that cannot be read
	full     bool     // no stream stores messages
	slow     bool     // no server keeps up
	unread   []func()
	external foreign
	version  rules.Version // of new streams

	garble func(batch []byte) []byte // if not nil, it changes the next batch of copies
}

// fakeServer is one server as its copier sees it.
type fakeServer struct {
	*fakeWorld
	id     ident.Server
	copier *Copier
	in     []sentFrame
	down   bool
	// unreadable is set while its replicas are being replaced.
	unreadable bool
	// trailing, unless nil, is its replica of a stream, and has applied less than the others.
	trailing *fakeStream
	// stale holds the entries in which the catalog of this server lags behind. A read barrier fails while there are any.
	stale map[ident.Group]*meta.Stream
}

type sentFrame struct {
	from  ident.Server
	frame peerwire.Frame
}

func newWorld() *fakeWorld {
	w := &fakeWorld{step: step.Context{Mono: 1e9}, groups: 16}
	for id := range 3 {
		s := &fakeServer{fakeWorld: w, id: ident.Server(id + 1)}
		s.copier = New(s, &w.step, Config{Server: s.id, Boot: 1})
		w.servers = append(w.servers, s)
	}
	return w
}

func (w *fakeWorld) server(id ident.Server) *fakeServer { return w.servers[id-1] }

func (w *fakeWorld) byGroup(group ident.Group) *fakeStream {
	for _, s := range w.streams {
		if s.group == group {
			return s
		}
	}
	return nil
}

func (w *fakeWorld) byName(name string) *fakeStream {
	for _, s := range w.streams {
		if s.machine.Name() == name {
			return s
		}
	}
	panic("there is no stream " + name)
}

func (s *fakeServer) Stream(group ident.Group) *stream.Machine {
	if s.trailing != nil && s.trailing.group == group {
		return s.trailing.machine
	}
	if found := s.byGroup(group); found != nil {
		return found.machine
	}
	return nil
}

func (s *fakeServer) Term(group ident.Group) uint64 {
	if found := s.byGroup(group); found != nil && found.leader == s.id {
		return found.term
	}
	return 0
}

func (s *fakeServer) Origin(_ ident.Group, name string) (ident.Group, ident.Server) {
	for _, o := range s.streams {
		if o.machine.Name() == name {
			return o.group, o.leader
		}
	}
	return 0, 0
}

func (s *fakeServer) Identity(group ident.Group, _ uint64) string { return fmt.Sprint("id", group) }

func (s *fakeServer) Incarnation(group ident.Group) uint64 {
	return uint64(group) ^ s.byGroup(group).machine.Epoch().ID
}

func (s *fakeServer) Predecessor(group ident.Group) (incarnation, shared uint64) {
	if epoch := s.byGroup(group).machine.Epoch(); epoch.Rescued {
		return uint64(group) ^ epoch.Previous, epoch.Shared
	}
	return 0, 0
}

func (s *fakeServer) Lineage(ident.Group) stream.Lineage { return "" }

func (s *fakeServer) HasInterest(ident.Group, string) bool { return false }

func (s *fakeServer) Entry(group ident.Group) *meta.Stream {
	f := s.byGroup(group)
	if f == nil {
		return nil
	}
	if past := s.stale[group]; past != nil {
		return past
	}
	return f.entry
}

func (s *fakeServer) Copiers(group ident.Group) (list []*meta.Stream) {
	for _, f := range s.streams {
		for _, copied := range s.Entry(f.group).Config.Origins() {
			if copied.Name == s.byGroup(group).machine.Name() {
				list = append(list, s.Entry(f.group))
				break
			}
		}
	}
	return list
}

func (s *fakeServer) CatalogReadBarrier(then func(ok bool)) { then(len(s.stale) == 0) }

func (s *fakeServer) CanPropose(ident.Group) bool { return true }

func (s *fakeServer) CanStore(ident.Group) bool { return !s.full }

func (s *fakeServer) Propose(group ident.Group, c *command.Command, done func(*effect.Effect)) {
	s.byGroup(group).propose(c, done)
}

func (f *fakeStream) propose(c *command.Command, done func(*effect.Effect)) {
	if len(f.batch) == 0 {
		f.batch = command.AppendHeader(nil, 0, 0)
	}
	f.batch = command.Append(f.batch, c)
	f.done = append(f.done, done)
}

func (s *fakeServer) Readable(group ident.Group) bool {
	return !s.unreadable && s.byGroup(group) != nil
}

func (s *fakeServer) CanFetch(ident.Group) bool { return len(s.unread) < 4 }

func (s *fakeServer) Fetch(group ident.Group, seq uint64, done func(*msgstore.Msg, error)) {
	read := func() {
		m, ok := s.byGroup(group).stored[seq]
		switch {
		case seq == s.damaged:
			done(nil, errors.New("damaged"))
		case !ok:
			done(nil, nil)
		default:
			done(&m, nil)
		}
	}
	if s.cold {
		s.unread = append(s.unread, read)
		return
	}
	read()
}

func (s *fakeServer) KeepsUp(ident.Server) bool { return !s.slow }

func (s *fakeServer) Heard(ident.Server) int64 { return s.step.Mono }

func (s *fakeServer) Send(to ident.Server, f *peerwire.Frame) bool {
	text := fmt.Sprintf("%d asks %d for what follows %d", s.id, to, f.Mirror.Seq)
	if f.Kind == peerwire.Copies {
		count := 0
		if batch, err := command.Read(f.Payload); err == nil {
			for c := (command.Command{}); batch.Next(&c); {
				count++
			}
		}
		text = fmt.Sprintf("%d answers %d: %d messages through %d", s.id, to, count, f.Mirror.Seq)
		if !f.OK {
			text = fmt.Sprintf("%d answers %d: not led here", s.id, to)
		}
	}
	s.log = append(s.log, text)
	if !s.server(to).down && !s.down {
		frame := *f
		frame.Filters, frame.Payload, frame.Reason = slices.Clone(f.Filters), slices.Clone(f.Payload), slices.Clone(f.Reason)
		if s.garble != nil && f.Kind == peerwire.Copies && len(f.Payload) > 0 {
			frame.Payload, s.garble = s.garble(frame.Payload), nil
		}
		s.server(to).in = append(s.server(to).in, sentFrame{s.id, frame})
	}
	return true
}

// work runs one step of a server, and reports whether it may have more to do.
func (s *fakeServer) work() (busy bool) {
	frames := s.in
	s.in = nil
	for i := range frames {
		busy = true
		if frames[i].frame.Kind == peerwire.Copies {
			s.copier.HandleResponse(frames[i].from, &frames[i].frame)
		} else if err := s.copier.HandleRequest(frames[i].from, &frames[i].frame); err != nil {
			panic(err)
		}
	}
	s.copier.Tick()
	return s.copier.Flush() || busy
}

// settle runs all pending work without advancing time.
func (w *fakeWorld) settle() {
	for busy := true; busy; {
		busy = false
		for _, s := range w.servers {
			busy = s.work() || busy
		}
		for _, f := range slices.Clone(w.streams) {
			busy = w.apply(f) || busy
		}
		busy = w.external.deliver() || busy
	}
}

// apply applies what is proposed to a stream and tells its leader.
func (w *fakeWorld) apply(f *fakeStream) bool {
	if len(f.batch) == 0 {
		return false
	}
	var out effect.List
	batch, done := f.batch, f.done
	f.batch, f.done = nil, nil
	command.SetTime(batch, w.step.Mono)
	f.machine.Apply(f.machine.Applied()+1, batch, &out)
	var stored, changed bool
	for i := range out.Effects {
		switch e := &out.Effects[i]; e.Kind {
		case effect.Store:
			stored = true
			f.stored[e.Seq] = msgstore.Msg{Seq: e.Seq, Time: e.Time, Subject: e.Subject, Header: e.Header, Payload: e.Payload}
		case effect.Forget:
			changed = true
			for seq := range f.stored { // order-free: each is judged by itself
				if seq >= e.Seq && seq <= e.LastSeq {
					delete(f.stored, seq)
				}
			}
		case effect.Wake, effect.ConsumerUpdated, effect.ConsumerDeleted:
			stored = true
		case effect.Result:
			if done[e.Cmd] != nil {
				done[e.Cmd](e)
			}
		}
	}
	if f.leader == 0 {
		return true
	}
	copier := w.server(f.leader).copier
	if stored {
		copier.Stored(f.group)
	}
	if changed {
		copier.Changed(f.group)
	}
	return true
}

// create creates a stream under the leadership of a server.
func (w *fakeWorld) create(config *jsapi.StreamConfig, leader ident.Server) {
	w.groups++
	w.streams = append(w.streams, &fakeStream{
		entry: &meta.Stream{Account: "A", Name: config.Name, Group: w.groups, Version: 1, Config: config, InitialJSON: config.AppendJSON(nil)},
		group: w.groups, stored: map[uint64]msgstore.Msg{},
		machine: stream.New(stream.Options{Account: "A", Name: config.Name, Config: config, Incarnation: uint64(w.groups), Version: w.version}),
	})
	w.lead(config.Name, leader)
	w.reconcile()
}

// lead moves the leadership of a stream; 0 leaves it without a leader.
func (w *fakeWorld) lead(name string, leader ident.Server) {
	f := w.byName(name)
	before := f.leader
	f.leader, f.term = leader, f.term+1
	if before != 0 {
		w.server(before).copier.Lost(f.group)
	}
	if leader != 0 {
		w.server(leader).copier.ReconcileFeeds(f.group)
		w.server(leader).copier.Configure(f.group)
		w.originFound(name)
	}
}

func (w *fakeWorld) originFound(name string) {
	for _, m := range w.streams {
		copies := func(s *jsapi.StreamSource) bool { return s.Name == name }
		if m.leader != 0 && slices.ContainsFunc(m.machine.Config().Origins(), copies) {
			w.server(m.leader).copier.OriginFound(m.group)
		}
	}
}

// update changes the configuration of a stream, which has to have a leader.
func (w *fakeWorld) update(name string, config *jsapi.StreamConfig) {
	f := w.byName(name)
	next := *f.entry
	next.Config = config
	next.Version++
	f.entry = &next
	w.reconcile()
	f.propose(new(command.PutStreamArgs{Config: config.AppendJSON(nil), Version: f.machine.ConfigVersion() + 1}.Command()), nil)
	w.apply(f)
	w.server(f.leader).copier.Configure(f.group)
	w.reconcile()
}

// reconcile tells the leaders of all streams that the catalog has changed.
func (w *fakeWorld) reconcile() {
	for _, f := range w.streams {
		if f.leader != 0 {
			w.server(f.leader).copier.ReconcileFeeds(f.group)
		}
	}
}

// remove deletes a stream.
func (w *fakeWorld) remove(name string) {
	f := w.byName(name)
	defer w.reconcile()
	leader := f.leader
	f.leader = 0
	w.streams = slices.DeleteFunc(w.streams, func(o *fakeStream) bool { return o == f })
	if leader != 0 {
		w.server(leader).copier.Lost(f.group)
	}
}

// tick moves the time on, from one deadline to the next.
func (w *fakeWorld) tick(nanos int64) {
	for end := w.step.Mono + nanos; w.step.Mono < end; {
		for slices.ContainsFunc(w.servers, func(s *fakeServer) bool { return len(s.in) > 0 }) {
			w.settle() // a frame must not wait for the next deadline
		}

		next := end
		for _, s := range w.servers {
			if at := s.copier.Deadline(); at != 0 {
				next = min(next, max(at, w.step.Mono))
			}
		}
		w.step.Mono = next
		for _, s := range w.servers {
			s.copier.Tick()
		}
		w.settle()
	}
}

// show describes the streams that copy others, and those that keep messages for consumers alone.
func (w *fakeWorld) show() string {
	var out strings.Builder
	for _, f := range w.streams {
		config := f.machine.Config()
		if len(config.Origins()) == 0 && config.Retention == jsapi.LimitsRetention {
			continue
		}
		seqs := make([]uint64, 0, len(f.stored))
		for seq := range f.stored { // order-free: sorted below
			seqs = append(seqs, seq)
		}
		slices.Sort(seqs)
		fmt.Fprintf(&out, "%s holds %v", f.machine.Name(), seqs)
		if f.leader != 0 {
			copier := w.server(f.leader).copier
			infos := copier.Sources(f.group)
			if config.Mirror != nil {
				infos = append(infos, copier.Info(f.group))
			}
			for _, info := range infos {
				fmt.Fprintf(&out, ", lag %d", info.Lag)
				if info.Error != nil {
					fmt.Fprintf(&out, ", %s", info.Error.Description)
				}
			}
			for _, c := range f.machine.Consumers() {
				fmt.Fprintf(&out, ", %s acknowledged %d", c.Name(), c.AckFloor().Stream)
			}
		}
		out.WriteString("\n")
	}
	return out.String()
}

func (s *fakeServer) Synced(ident.Group) bool { return true }
