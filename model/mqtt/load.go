package mqtt

import (
	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/held"
	"weir/model/mqtt/internal/queue"
	"weir/model/mqtt/internal/retained"
	"weir/model/mqtt/internal/window"
	"weir/spec/ident"
)

// loader fills a new table from a checkpoint. It keeps the parts that cannot be used until all sections have arrived.
type loader struct {
	table *Table
	// packed is set if the checkpoint has the layout of rules.MQTTPackedQueues.
	packed bool
	queues *queue.Loader
	saved  map[*mailbox]*savedMessages
}

// savedMessages is what the section of a mailbox has of its queue and its window.
type savedMessages struct {
	queueCounters  queue.Counters
	queueEnds      queue.Ends
	windowCounters window.Counters
	deliveries     window.Saved
}

// ReadSection decodes a section into a new table, and fails r if it is malformed. Sections may come in any order; Restored must follow the last.
func (t *Table) ReadSection(r *fields.Reader, section uint64, packed bool) {
	if t.loader == nil {
		t.loader = &loader{table: t, packed: packed, queues: queue.NewLoader(t.queues, packed), saved: map[*mailbox]*savedMessages{}}
	}

	switch l, kind, number := t.loader, section&^codec.SectionNumberMask, section&codec.SectionNumberMask; {
	case packed != l.packed:
		r.Fail()
	case section == codec.HeadSection && t.gateways == nil:
		l.readHead(r)
	case kind == codec.SessionSections && number <= 2*StateBytesMax/sessionBytes/mailboxesPerSection: // each session may have an unrouted will
		t.mailboxes.ReadChunk(r, int(number), mailboxesPerSection, l.readMailbox)
	case kind == codec.RetainedSections && number <= StateBytesMax/retained.ValueBytes/retained.ValuesPerSection:
		t.retained.ReadSection(r, section)
	case kind == codec.LifetimeSections && number <= 2*PackedQueuedMax/held.LifetimesPerSection && packed, kind == codec.KeySections && packed:
		t.held.ReadSection(r, section)
	case kind == codec.QueueSections:
		l.queues.ReadSection(r, section)
	default:
		r.Fail()
	}
}

func (l *loader) readHead(r *fields.Reader) {
	t := l.table
	t.serial = r.Uvarint()
	t.lastShared = uint32(r.Uvarint())
	for range r.Count() {
		g := &Gateway{
			GatewayID: GatewayID{Server: ident.Server(r.Uvarint())}, Epoch: r.Uvarint(), Applied: r.Uvarint(), Noticed: r.Uvarint(), Expelled: r.Bool(),
			sessions: map[ident.Conn]*Session{},
		}
		for range r.Count() {
			g.Notices = append(g.Notices, ReadNotice(r))
		}
		if n := len(t.gateways); n > 0 && t.gateways[n-1].encoded() >= g.encoded() {
			r.Fail()
		}
		t.gateways = append(t.gateways, g)
	}
	if l.packed {
		t.limits, t.restorer.records = readLimits(r), r.Uvarint()
	}
}

// readMailbox decodes the output of mailbox.append. Until Restored, a session's gateway has only an id, its subscriptions are in no route,
// and the mailbox has no messages.
func (l *loader) readMailbox(r *fields.Reader, slot int) *mailbox {
	// The kind of the owner is known only at the end. So all is read into a session first, which is by far the most common kind.
	s, saved := new(Session), new(savedMessages)
	s.mailbox = mailbox{table: l.table, owner: s, session: s, slot: slot, id: string(r.Bytes()), ended: r.Bool()}
	l.readScalars(r, s, saved)
	s.will, s.willAuthor = readWill(r, r.Byte())
	for range r.Count() {
		sub := &Subscription{Filter: ReadFilter(r), Options: ReadOptions(r), shared: uint32(r.Uvarint()), chosen: r.Uvarint()}
		if l.packed {
			sub.Reader, sub.suspended = ReadReader(r), r.Bool()
		}
		s.subscriptions = append(s.subscriptions, sub)
	}
	for range r.Count() {
		s.addPacketID(uint16(r.Uvarint()), receipt{token: r.Uvarint(), connection: r.Uvarint(), checksum: uint32(r.Uvarint())})
	}
	saved.deliveries, saved.queueEnds = window.ReadDeliveries(r, l.packed), l.queues.ReadEnds(r)

	var shared uint32
	var leaf *leafState
	if l.packed {
		shared, leaf = l.readUpkeep(r, s, saved)
	}
	box := l.giveToOwner(s, shared, leaf)
	l.saved[box] = saved
	return box
}

func (l *loader) readScalars(r *fields.Reader, s *Session, saved *savedMessages) {
	if r.Bool() {
		s.gateway = &Gateway{GatewayID: GatewayID{Server: ident.Server(r.Uvarint())}}
		s.conn = ident.Conn(r.Uvarint())
	}
	s.serial = r.Uvarint()
	s.expiry = uint32(r.Uvarint())
	s.endAt = int64(r.Uvarint())
	s.willDelay = uint32(r.Uvarint())
	s.willAt = int64(r.Uvarint())
	s.connections = r.Uvarint()
	s.queueMax = uint32(r.Uvarint())
	saved.windowCounters = window.Counters{Bounds: r.Uvarint(), LastNumber: r.Uvarint(), ResumedAt: r.Uvarint()}
	saved.queueCounters.Dequeued = r.Uvarint()
	s.advanceAt = int64(r.Uvarint())
	saved.windowCounters.Offered = r.Uvarint()
}

// readUpkeep returns the number of the shared subscription for a backlog, and the state of a leaf queue.
func (l *loader) readUpkeep(r *fields.Reader, s *Session, saved *savedMessages) (shared uint32, leaf *leafState) {
	first := r.Uvarint()
	s.leftAt, s.handOverAt, s.droppedEver, saved.queueCounters.Swept = int64(r.Uvarint()), int64(r.Uvarint()), r.Uvarint(), r.Uvarint()
	l.table.anyDropped = l.table.anyDropped || s.droppedEver > 0
	if first&chargeFollows != 0 {
		saved.queueCounters.Charge, s.refusing = int64(r.Uvarint()), refusing{since: int64(r.Uvarint()), charged: int64(r.Uvarint())}
	}
	if first&leafFollows != 0 {
		leaf = readLeafState(r)
	}
	return uint32(first), leaf
}

// giveToOwner moves what has been decoded into an owner of the right kind, and returns the mailbox of that owner.
func (l *loader) giveToOwner(s *Session, shared uint32, leaf *leafState) *mailbox {
	switch {
	case shared != 0:
		b := &backlog{mailbox: s.mailbox, shared: shared}
		b.owner, b.session = b, nil
		return &b.mailbox
	case s.ended && s.will != nil:
		w := &unroutedWill{mailbox: s.mailbox, message: s.will.clone(), publishedAt: s.leftAt, outdated: s.connections > 0}
		w.owner, w.session = w, nil
		return &w.mailbox
	case leaf != nil:
		q := newLeafQueue(leaf)
		q.session = *s
		q.session.owner = q
		q.adoptSession()
		s = &q.session
	}

	for _, sub := range s.subscriptions {
		sub.assign(s)
	}
	if will, author, willAt := s.will, s.willAuthor, s.willAt; will != nil { // setWill copies and counts it
		s.will, s.willAuthor = nil, ""
		s.setWill(will, author)
		s.willAt = willAt
	}
	return &s.mailbox
}

// Restored derives what the sections do not hold, and reports whether they fit together.
func (t *Table) Restored() bool {
	l := t.loader
	t.mailboxes.FindFree()
	t.held.Loaded()
	t.retained.Loaded()

	// In this order each subscription joins its route at the end. All windows come first, because a queue needs the lifetimes of its
	// messages, and before rules.MQTTPackedQueues a delivery may be all that has one.
	boxes := t.mailboxesByAge()
	for _, box := range boxes {
		saved := l.saved[box]
		box.window = saved.deliveries.Load(&t.windows, box.queueKind(), saved.windowCounters)
	}
	for _, box := range boxes {
		if !l.complete(box) {
			return false
		}
	}

	t.loader = nil
	l.recognizeFormerRuns()
	return l.queues.Done() && l.attachBacklogs(boxes)
}

// complete fills the queue of a mailbox, and enters its owner into the indexes of the table. It reports whether all of that fits.
func (l *loader) complete(box *mailbox) bool {
	t, saved := l.table, l.saved[box]
	delete(l.saved, box)
	box.queue = t.queues.New(box.slot, box.queueKind())
	if !l.queues.Fill(&box.queue, saved.queueCounters, saved.queueEnds) || box.session != nil && !l.indexSession(box.session) {
		return false
	}
	if w, isWill := box.owner.(*unroutedWill); isWill {
		t.unrouted.add(w)
	}

	t.bytes += sessionBytes + len(box.id)
	box.schedule()
	box.rehash()
	return true
}

// indexSession lets a session be found by its id, its connection and its subscriptions. It reports false if another has its id or connection.
func (l *loader) indexSession(s *Session) bool {
	t := l.table
	if !s.ended {
		if t.byClientID[s.id] != nil {
			return false
		}
		s.register()
	}
	if s.gateway != nil {
		s.gateway = t.GatewayOf(s.gateway.GatewayID)
		if s.gateway == nil || s.gateway.sessions[s.conn] != nil {
			return false
		}
		s.gateway.sessions[s.conn] = s
	}
	for _, sub := range s.subscriptions {
		sub.index()
	}
	return true
}

// attachBacklogs gives the shared subscriptions their backlogs, and reports whether each of these has one of its own.
func (l *loader) attachBacklogs(boxes []*mailbox) bool {
	for _, box := range boxes {
		b, isBacklog := box.owner.(*backlog)
		if !isBacklog || b.ended {
			continue
		}
		r := b.route()
		if r == nil || r.backlog != nil {
			return false
		}
		r.backlog = b
	}
	return true
}

// recognizeFormerRuns corrects the ids of the gateways, whose encoding does not say whether it is that of a former run.
//
// A former run applies no operation, and the gateway of its server exists too. So a gateway without operations is a former run if it has
// connections, or if its counterpart has applied some. Otherwise the two cannot be told apart. Neither of them has a connection then, and
// Table.ensureGateway corrects the id before one gets any.
func (l *loader) recognizeFormerRuns() {
	for _, g := range l.table.gateways {
		counterpart := l.table.GatewayOf(GatewayID{Server: g.Server, FormerRun: true})
		if g.Applied == 0 && counterpart != nil && (len(g.sessions) > 0 || counterpart.Applied > 0) {
			g.GatewayID = GatewayID{Server: ident.Server(counterpart.encoded()), FormerRun: true}
		}
	}
}
