package oracle_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/rules"
	"weir/spec/ident"
	"weir/spec/oracle/catalog"
)

// catalogRun drives the catalog and its oracle with the same requests.
type catalogRun struct {
	*dice
	machine  *meta.Machine
	oracle   catalog.Catalog
	formed   bool
	limits   jsapi.Limits
	view     meta.View
	sections map[uint64][]byte
}

// TestCatalogAgreesWithOracle runs sequences of 50 steps in which a standalone server grows into a cluster.
func TestCatalogAgreesWithOracle(t *testing.T) {
	forSeeds(t, 10, func(d *dice) {
		r := &catalogRun{dice: d, machine: meta.New(), sections: map[uint64][]byte{}}
		r.apply(command.RaiseVersionArgs{To: rules.Latest}.Command(), 0)
		r.limits = jsapi.Limits{Account: r.drawLimits(), ServerMaxStore: pick[int64](d, 0, 500), ServerMaxMemory: pick[int64](d, 0, 300)}
		if d.IntN(4) == 0 {
			r.limits.Account.Tiers = map[string]jsapi.AccountLimits{"R1": r.drawLimits(), "R3": r.drawLimits()}
		}
		r.view = meta.View{UniqueTag: pick(d, "", "", "az:"), Cluster: pick(d, "", "east")}
		standalone := pick(d, 0, 0, 8)
		for step := range 50 {
			r.drawView()
			switch {
			case step < standalone:
				pick(d, r.create, r.update)()
			case step < standalone+5:
				r.register()
			default:
				pick(d, r.create, r.create, r.update, r.update, r.update, r.manage, r.manage, r.manage, r.manage, r.register, r.administer, r.restart,
					r.redistribute, r.redistribute, r.exchange)()
			}
		}
	})
}

func (r *catalogRun) drawLimits() jsapi.AccountLimits {
	l := jsapi.Unlimited()
	l.MaxStreams, l.MaxStore, l.MaxMemory = pick(r, -1, -1, 2), pick[int64](r, -1, -1, 600), pick[int64](r, -1, -1, 0, 400)
	return l
}

// drawServer draws a known server or the next new one.
func (r *catalogRun) drawServer() ident.Server {
	return ident.Server(1 + r.IntN(len(r.oracle.Servers)+1))
}

func (r *catalogRun) drawView() {
	r.limits.Clustered, r.view.Leader, r.view.Online = len(r.oracle.Servers) > 0, r.drawServer(), nil
	percent := pick(r, 0, 50, 90, 100)
	for _, s := range r.oracle.Servers {
		if r.IntN(100) < percent {
			r.view.Online = append(r.view.Online, s.ID)
		}
	}

	r.view.Rooms, r.view.Sizes = nil, nil
	if r.IntN(4) == 0 {
		return // as before version 9
	}
	r.view.Rooms, r.view.Sizes = map[ident.Server]meta.Room{}, map[ident.Group]int64{}
	for _, s := range r.oracle.Servers {
		if r.IntN(8) > 0 {
			r.view.Rooms[s.ID] = meta.Room{
				Store: pick[int64](r, 0, 0, 240, 341, 400), Memory: pick[int64](r, 0, 0, 0, 170, 200), Disk: pick[int64](r, -1, -1, 0, 100, 1000),
			}
		}
	}
	for _, s := range r.oracle.Streams {
		r.view.Sizes[s.Group] = pick[int64](r, 0, 30, 100, 300)
	}
}

// change sets one field of a configuration to a new random value.
func (r *catalogRun) change(c *jsapi.StreamConfig) {
	switch r.IntN(10) {
	case 0:
		c.Storage = pick(r, jsapi.FileStorage, jsapi.MemoryStorage)
	case 1:
		c.Mirror, c.Subjects = nil, []string{pick(r, "a.b", "a.*", "a.>", "a.b.c", "a.*.c", "a.c.*")}
	case 2:
		c.Mirror, c.Subjects = &jsapi.StreamSource{Name: pick(r, "S", "T", "U")}, nil
	case 3, 4:
		c.MaxBytes = pick[int64](r, -1, 100, 200, 300, math.MaxInt64)
		c.Compression = pick(r, jsapi.NoCompression, jsapi.NoCompression, jsapi.S2Compression)
	case 5, 6:
		c.Placement = &jsapi.Placement{Cluster: pick(r, "", "", "", "west")}
		c.Placement.Tags = pick(r, nil, []string{"SSD"}, []string{"!ssd"}, []string{"az:1"}, []string{"!az:1"})
	default:
		c.Replicas = pick(r, 1, 2, 3, 3, 5)
	}
}

// normalize returns the limits for a configuration, or nil if the API rejects it before it reaches the catalog.
func (r *catalogRun) normalize(c *jsapi.StreamConfig) *jsapi.Limits {
	limits, err := r.limits.For(c.Replicas)
	r.equal("the tier is missing", err != nil, r.limits.Account.Tiers != nil && c.Replicas != 1 && c.Replicas != 3)
	if err != nil || c.Normalize(limits, false) != nil {
		return nil
	}
	return limits
}

func (r *catalogRun) create() {
	account, c := pick(r, "A", "A", "B"), &jsapi.StreamConfig{Name: pick(r, "S", "T", "U", jsapi.SessionStream), Replicas: 1}
	for range r.IntN(6) {
		r.change(c)
	}
	if limits := r.normalize(c); limits != nil {
		if r.IntN(8) == 0 {
			c = c.ForRestore("token")
		}
		r.apply(r.view.Create(account, c, limits), r.oracle.Create(account, c, limits, &r.view))
	}
}

func (r *catalogRun) update() {
	if len(r.oracle.Streams) == 0 {
		return
	}
	s := pick(r, r.oracle.Streams...)
	c := s.Config.Restored().Released().Clone()
	for range r.IntN(3) {
		r.change(c)
	}
	if limits := r.normalize(c); limits != nil {
		r.apply(r.view.Update(s.Account, c, limits), r.oracle.Update(s.Account, c, limits, &r.view))
	}
}

// exchange ends an exchange, or begins one.
func (r *catalogRun) exchange() {
	if len(r.oracle.Streams) == 0 {
		return
	}
	s := pick(r, pick(r, r.oracle.Streams...), r.oracle.Streams[len(r.oracle.Streams)-1])
	if s.Config.IsSuccessor() {
		complete := pick(r, true, false)
		r.apply(meta.EndRestore(s.Group, complete), r.oracle.EndRestore(s, complete))
		return
	}
	config := s.Config.Restored().Released().ForSuccession(s.Group, "a:label")
	r.apply(r.view.Create(s.Account, config, &r.limits), r.oracle.BeginExchange(s, config))
}

// manage changes a stream other than by its configuration.
func (r *catalogRun) manage() {
	if len(r.oracle.Streams) == 0 {
		return
	}
	s := pick(r, r.oracle.Streams...)
	if s.Config.IsSuccessor() { // requests name streams, and so cannot reach it
		s = r.oracle.Stream(s.Account, s.Name)
	}
	replica := pick(r, slices.Concat(s.Replicas, s.Replicas, s.Former, []meta.Replica{{ID: 999, Server: r.drawServer()}})...)
	switch r.IntN(12) {
	case 0:
		r.apply(meta.Delete(s), r.oracle.Delete(s))
	case 1:
		complete := pick(r, true, false)
		r.apply(meta.EndRestore(s.Group, complete), r.oracle.EndRestore(s, complete))
	case 2:
		r.forward(r.view.Replace(s, replica.ID), r.oracle.Replace(s, replica.ID))
	case 3, 4:
		tags := pick(r, nil, nil, []string{"ssd"}, []string{"!az:1"})
		r.forward(r.view.MoveReplicaTo(s, replica.Server, tags), r.oracle.MoveReplica(s, replica.Server, tags, &r.view))
	case 5, 6:
		r.apply(meta.CancelMove(s), r.oracle.CancelMove(s))
	case 7, 8:
		if s.Arrival != nil {
			replica.Server = pick(r, s.Arrival.Servers...)
		}
		r.apply(r.view.GiveUp(s, replica.Server), r.oracle.GiveUp(s, replica.Server, &r.view))
	default:
		placement := s.Placement - pick[uint64](r, 0, 0, 0, 1)
		r.oracle.Converge(s, placement, &r.view)
		r.forward(r.view.Converged(s.Group, placement), 0)
	}
}

func (r *catalogRun) register() {
	fresh := ident.Server(len(r.oracle.Servers) + 1)
	id := pick(r, fresh, fresh, r.drawServer())
	s := meta.Server{
		ID: id, Name: fmt.Sprint("n", pick(r, id, id, id, r.drawServer())), Cluster: pick(r, "east", "east", "east", "west"),
		Tags:     []string{pick(r, "az:1", "az:2", "az:3", "az:4", "other"), pick(r, "ssd", "ssd", "ssd", "hdd", "hdd", "hdd", "!jetstream")},
		StoreMax: pick[int64](r, 0, 0, 400), MemoryMax: pick[int64](r, 0, 200, jsapi.NoCapacity),
	}
	if known := r.oracle.Server(id); known != nil && pick(r, true, false) {
		s = *known
	}
	r.forward(r.view.Register(&s), r.oracle.Register(s, r.view))
}

func (r *catalogRun) administer() {
	if r.IntN(8) == 0 {
		r.formed = true
		r.forward(meta.Form(), 0)
		return
	}
	id := r.drawServer()
	if r.IntN(3) == 0 {
		r.forward(meta.Ban(id), r.oracle.Ban(id))
		return
	}
	r.apply(r.view.Remove(id), r.oracle.Remove(id, &r.view))
}

// redistribute makes a request of a drain or rebalance, and then proposes every move, as a leader with a stale catalog might.
func (r *catalogRun) redistribute() {
	maxMoves := pick(r, 0, 0, 1, 2)
	switch latest := r.machine.Rebalance(); r.IntN(6) {
	case 0, 1:
		id, to := r.drawServer(), pick(r, meta.NotDraining, meta.Draining, meta.Evacuated)
		r.apply(meta.SetDrain(id, to, maxMoves), r.oracle.SetDrain(id, to, maxMoves))
	case 2, 3:
		r.oracle.StartRebalance(maxMoves)
		r.apply(meta.StartRebalance(maxMoves), 0)
	case 4:
		r.oracle.CancelRebalance()
		r.apply(meta.CancelRebalance(), 0)
	default:
		if latest != nil {
			r.apply(meta.FinishRebalance(&meta.Rebalance{ID: latest.ID - 1}), 0)
			r.oracle.FinishRebalance()
			r.apply(meta.FinishRebalance(latest), 0)
		}
	}
	view, possible := &meta.MoverView{View: r.view}, false
	next, found := r.machine.NextMove(view, new(meta.Scan))
	proposed := found && (r.machine.Rebalance() == nil || next.String() != new(meta.FinishRebalance(r.machine.Rebalance())).String())
	for _, s := range r.oracle.Sorted() {
		for _, replica := range slices.Clone(s.Replicas) {
			code := r.oracle.Move(s, replica.Server, &r.view)
			r.apply(view.Move(s, replica.Server), code)
			possible = possible || code == 0
		}
	}
	r.equal("the leader finds a move", proposed, possible)
}

// forward is apply for a command that another server sends to the leader. A copy that is cut off must not get through.
func (r *catalogRun) forward(c command.Command, want jsapi.Code) {
	data := command.Append(nil, &c)
	_, err := command.Parse(data[:r.IntN(len(data))])
	r.equal("a truncated command is malformed", errors.Is(err, command.ErrMalformed), true)
	c, err = command.Parse(data)
	r.equal("error of a forwarded command", errors.Join(err, meta.CheckForwarded(&c)), nil)
	r.apply(c, want)
}

// apply applies a command that the oracle has answered with want, and compares the answer, the effects and the state.
func (r *catalogRun) apply(c command.Command, want jsapi.Code) {
	r.trace = append(r.trace, fmt.Sprintf("%s %+v -> %d", c.String(), r.view, want))
	before := slices.Clone(r.machine.All())
	var out effect.List
	r.machine.Apply(r.machine.Applied()+1, command.Append(command.AppendHeader(nil, 1, 0), &c), &out)
	got := jsapi.Code(0)
	if err := out.Effects[len(out.Effects)-1].Err; err != nil {
		got = jsapi.Code(err.ErrCode)
	}
	r.equal("error", got, want)
	r.compareState()
	for _, old := range before {
		has := func(kind effect.Kind) bool {
			return slices.ContainsFunc(out.Effects, func(e effect.Effect) bool { return e.Kind == kind && e.Group == old.Group })
		}
		var s *meta.Stream
		if at := slices.IndexFunc(r.oracle.Streams, func(s *meta.Stream) bool { return s.Group == old.Group }); at >= 0 {
			s = r.oracle.Streams[at]
		}
		r.equal("effects: deleted, updated, placed", []bool{has(effect.GroupDeleted), has(effect.GroupUpdated), has(effect.GroupPlaced)},
			[]bool{s == nil, s != nil && s.Version != old.Version, s != nil && s.Placement != old.Placement})
	}
}

func describeStreams(streams []*meta.Stream) (lines []string) {
	for _, s := range streams {
		c := s.Config
		lines = append(lines, fmt.Sprintln(s.Account, s.Name, s.Group, s.Version, s.Replicas, s.Former, s.Placement, s.Converged, s.Moving,
			s.Undo != nil, s.Undo != nil && s.Undo.Reason == jsapi.MoveForRebalance, c.Subjects, c.Replicas, c.MaxBytes, c.Placement,
			s.Arrival, c.Sealed))
	}
	return lines
}

func (r *catalogRun) compareState() {
	m, o := r.machine, &r.oracle
	r.equal("streams", describeStreams(m.All()), describeStreams(o.Sorted()))
	r.equal("restoring", describeStreams(m.Restoring()),
		describeStreams(slices.DeleteFunc(o.Sorted(), func(s *meta.Stream) bool { return !s.Config.Restoring() })))
	r.equal("visible in B", describeStreams(m.Streams("B")),
		describeStreams(slices.DeleteFunc(o.Sorted(), func(s *meta.Stream) bool { return s.Config.Restoring() || s.Account != "B" })))
	r.equal("cluster", []any{len(m.Servers()), m.Registrations(), m.Formed()}, []any{len(o.Members()), len(o.Servers), r.formed})
	for _, s := range o.Servers {
		holds := slices.ContainsFunc(o.Streams, func(of *meta.Stream) bool { _, on := of.On(s.ID); return on })
		server := *m.Server(s.ID)
		server.Misfits = slices.Clone(server.Misfits)
		for i := range server.Misfits {
			server.Misfits[i].Time = 0
		}
		r.equal("server", []any{server, m.Load(s.ID), m.Holds(s.ID), slices.Contains(m.Removed(), s.ID)},
			[]any{*s, o.Load(s.ID), holds, s.Removed})
	}
	progress := func(of *meta.Rebalance) any {
		if of == nil {
			return nil
		}
		return fmt.Sprint(of.State, of.Moved)
	}
	r.equal("mover", []any{m.MaxMoves(), progress(m.Rebalance())}, []any{o.MaxMoves(), progress(o.Rebalance)})
	repairable, _ := m.Repairable(&r.view, 0)
	r.equal("repairable", repairable, o.Repairable(&r.view))
}

// restart continues with a catalog that is loaded from an incremental checkpoint. A damaged checkpoint must not pass for the same state.
func (r *catalogRun) restart() {
	saveSections(r.machine, r.sections, pick(r, true, false))
	for range 4 {
		m := meta.New()
		if loadSections(m, damageSections(r.Rand, r.sections)) == nil && m.Digest() == r.machine.Digest() {
			r.machine = m
			r.compareState()
		}
	}
	m := meta.New()
	r.equal("error of a restart", loadSections(m, r.sections), nil)
	r.equal("digest after a restart", m.Digest(), r.machine.Digest())
	r.machine = m
	r.compareState()
}
