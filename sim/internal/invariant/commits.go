package invariant

import (
	"fmt"
	"slices"
	"time"

	"weir/model/command"
	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/model/stream"
	"weir/node/replica"
	"weir/spec/ident"
)

// A confirmation that is given too early does harm only if a crash follows at once, which random faults seldom achieve. So each confirmation
// is compared, as it leaves its server, with what has been applied by then. Other invariants check that an applied entry is committed, and
// that a committed entry is durable unless a setting gives that up.
//
// A request is matched with a command only by its kind and its stream, so a similar request can hide an early answer. The check leaves out
// ordered consumers, requests that manage servers or replicas, and the publishes of MQTT 3.1.1 clients with a user name, whose forbidden
// messages are acknowledged too.

// classEarly is the class of a confirmation to a NATS client that precedes its commit.
const classEarly = "confirmed-before-commit"

// Commits records what the servers of a run have applied. All sites of the run share it, because answers cross leaf links. It knows streams
// only by name, so a namesake that was deleted, or that is in another account or site, can hide an early confirmation.
type Commits struct {
	now func() int64
	// entries counts the applied entries, and is the clock of this record. latest has its value when each change was last applied.
	entries uint64
	latest  map[change]uint64
	// lastSeqs has the highest sequence that each stream has had. copied has, by origin, the highest position that each copy has had.
	lastSeqs map[string]uint64
	copied   map[string]map[copyName]uint64
	// sources has the sources that each stream had when its positions were last recorded.
	sources map[string][]*jsapi.StreamSource

	violation *Violation
}

// change describes an applied command, as far as a request can be matched with it.
type change struct {
	kind   command.Kind
	stream string
	// number is the stream sequence of an ack, or the packet id of an MQTT operation.
	number uint64
	op     mqtt.OpKind
	conn   ident.Conn
}

// unlogged is the kind of change for an entry whose commands no ledger has, as in a memory stream of a single server.
const unlogged command.Kind = 0

// NewCommits returns an empty record. now gives the virtual time of the run.
func NewCommits(now func() int64) *Commits {
	return &Commits{
		now: now, latest: map[change]uint64{}, lastSeqs: map[string]uint64{}, copied: map[string]map[copyName]uint64{},
		sources: map[string][]*jsapi.StreamSource{},
	}
}

// Violated returns the first confirmation or delivery that a server had no right to send, or nil. It does not stop the run, because a loss
// that clients see is the better report.
func (c *Commits) Violated() *Violation { return c.violation }

// objectTo records a violation in Commits.
func (ch *Checker) objectTo(class, format string, args ...any) {
	c := ch.Commits
	if c.violation != nil || ch.waived {
		return
	}
	c.violation = &Violation{Class: class, Detail: fmt.Sprintf(format, args...), At: c.now()}
	// All findings are dated by the run's clock, which stands still while a scenario runs separate servers.
	if local := ch.world.Now(); local != c.now() {
		c.violation.Detail += fmt.Sprintf(", at %v on the clock of the scenario's separate servers", time.Duration(local))
	}
}

// appliedSince reports whether a change may have been applied after the record had so many entries.
func (c *Commits) appliedSince(entries uint64, wanted change) bool {
	return c.latest[wanted] > entries || c.latest[change{kind: unlogged, stream: wanted.stream}] > entries ||
		c.latest[change{kind: unlogged}] > entries
}

// noteCommit records an entry, unless another replica has applied it before.
func (m *Monitor) noteCommit(at applied) {
	ch, c := m.checker, m.checker.Commits
	if c == nil {
		return
	}
	e := m.ledger(at.group).at(at.index)
	known, repeated := ch.ledgers.committed[at]
	// A single server, or one that has lost data, can use an index again for an equal entry.
	if repeated && e != nil && known.by != m.Index && known.term == e.term && known.sum == e.sum {
		return
	}

	c.entries++
	name := ""
	if s := m.stream(at.group); s != nil {
		name = s.Name()
		ch.groups[name] = at.group
		c.notePositions(s)
	}
	// A server that is still starting cannot be asked for the name of the stream.
	if e == nil || e.kind != 0 || m.Node == nil {
		c.latest[change{kind: unlogged, stream: name}] = c.entries
		return
	}
	batch, err := command.Read(e.data)
	for cmd := new(command.Command); err == nil && batch.Next(cmd); {
		c.noteCommand(name, cmd)
	}
}

func (c *Commits) noteCommand(name string, cmd *command.Command) {
	switch args := cmd.Args.(type) {
	case command.CreateStreamArgs:
		name = args.Name
	case command.UpdateStreamArgs:
		name = args.Name
	case command.DeleteStreamArgs:
		name = args.Name
	}
	c.latest[change{kind: cmd.Kind, stream: name}] = c.entries

	switch cmd.Kind {
	case command.Ack, command.Nak, command.Progress, command.Term:
		c.latest[change{kind: cmd.Kind, stream: name, number: cmd.StreamSeq}] = c.entries
	case command.MQTT:
		for r := fields.NewReader(cmd.Payload); r.Len() > 0; {
			var op mqtt.Op
			op.Read(&r)
			if op.Kind.Connects() {
				op.Kind = mqtt.Connect
			}
			c.latest[change{kind: command.MQTT, op: op.Kind, conn: op.Conn, number: uint64(op.PacketID)}] = c.entries
		}
	}
}

// notePositions records how far a stream has come, and how far it has copied its origins.
func (c *Commits) notePositions(s *stream.Machine) {
	c.lastSeqs[s.Name()] = max(c.lastSeqs[s.Name()], s.LastSeq())
	if origin := s.Config().Mirror; origin != nil {
		c.noteCopied(s.Name(), origin, max(s.Copied().Through, s.LastSeq()))
	}

	// One entry can copy messages of a source and then remove that source, or change its filter. The stream keeps the position.
	for _, origin := range slices.Concat(c.sources[s.Name()], s.Config().Sources) {
		c.noteCopied(s.Name(), origin, s.Sourced(origin.IndexName()).Through)
	}
	c.sources[s.Name()] = s.Config().Sources
}

// noteRecovered records the positions of the streams of a server that has just started.
func (m *Monitor) noteRecovered() {
	m.Node.Engine().EachReplica(func(_ ident.Group, r *replica.Replica) {
		if s, isStream := r.Machine().(*stream.Machine); isStream && m.checker.Commits != nil {
			m.checker.Commits.notePositions(s)
		}
	})
}
