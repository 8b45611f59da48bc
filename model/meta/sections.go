package meta

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"math"
	"slices"

	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/ident"
)

// A checkpoint consists of the head, the servers, the mover once it was used, the pins if there are any, and one section per stream, whose
// ID is the stream's group. Numbers without a size are uvarints; strings and lists are prefixed with their length.
//
//	head:    version (1) | applied (8, LE) | last time (8, LE) | next group (8, LE) | next replica | registrations |
//	         formed (1, not there before it is)
//	servers: version (1) | count | servers in JSON, ascending by id
//	mover:   version (1), which is 5 | JSON
//	pins:    version (1), which is 7 | count | group and name of a server, ascending by group
//	stream:  version (1) | created (8, LE) | config version | placement | converged | moving (1) |
//	         birth | replicas | former | first config JSON (empty: the same) | account | config JSON
//
// A replica is its ID and its server. Version 1 had no servers or replicas. A stream whose move can be cancelled has version 3,
// which is followed by its Undo in JSON. From rules.VersionInState on the head has version 4, which is followed by the version of
// the rules (1). The section of a stream with InitialRules has a prefix: version 6 (1) | InitialRules (1). That of a stream with
// an Arrival has another prefix before that: version 8 (1) | Arrival in JSON.
const (
	headSection         uint64 = 0
	serversSection      uint64 = 1
	moverSection        uint64 = 2
	pinsSection         uint64 = 3
	sectionVersion             = 2
	versionUndo                = 3
	versionRules               = 4
	versionMover               = 5
	versionInitialRules        = 6
	versionPins                = 7
	versionArrival             = 8
	versionStandalone          = 1
)

// ErrSection is returned for a malformed checkpoint section.
var ErrSection = errors.New("malformed section of the catalog")

func (m *Machine) markDirty(id uint64) { m.dirty[id] = struct{}{} }

// DirtySections appends the ids of the sections that changed since the last MarkClean, ascending.
func (m *Machine) DirtySections(dst []uint64) []uint64 {
	return append(dst, slices.Sorted(maps.Keys(m.dirty))...)
}

// AllSections returns the ids of all sections.
func (m *Machine) AllSections() []uint64 {
	ids := []uint64{headSection, serversSection}
	if m.mover != (mover{}) {
		ids = append(ids, moverSection)
	}
	if len(m.pins) > 0 {
		ids = append(ids, pinsSection)
	}
	for _, s := range m.order {
		ids = append(ids, uint64(s.Group))
	}
	return ids
}

// MarkClean records that the dirty sections have been encoded.
func (m *Machine) MarkClean() { clear(m.dirty) }

// MarkDirty undoes MarkClean for sections that could not be written.
func (m *Machine) MarkDirty(ids []uint64) {
	for _, id := range ids {
		m.markDirty(id)
	}
}

// AppendSection appends the canonical bytes of a section; false means that the section no longer exists.
func (m *Machine) AppendSection(dst []byte, id uint64) ([]byte, bool) {
	if id == headSection {
		if m.version.Has(rules.VersionInState) {
			dst = append(dst, versionRules, byte(m.version))
		} else {
			dst = append(dst, sectionVersion)
		}
		dst = binary.LittleEndian.AppendUint64(dst, m.applied)
		dst = binary.LittleEndian.AppendUint64(dst, uint64(m.lastTime))
		dst = binary.LittleEndian.AppendUint64(dst, uint64(m.nextGroup))
		dst = binary.AppendUvarint(dst, m.planner.nextReplica)
		dst = binary.AppendUvarint(dst, m.registrations)
		if m.formed {
			dst = fields.AppendBool(dst, true)
		}
		return dst, true
	}
	if id == serversSection && len(m.planner.servers) > 0 {
		return m.appendServers(dst), true
	}
	if id == moverSection && m.mover != (mover{}) {
		return jsapi.AppendJSON(append(dst, versionMover), &m.mover), true
	}
	if id == pinsSection && len(m.pins) > 0 {
		return m.appendPins(dst), true
	}
	s := m.byGroup[ident.Group(id)]
	if s == nil {
		return dst, false
	}
	return appendStream(dst, s), true
}

func appendStream(dst []byte, s *Stream) []byte {
	if s.Arrival != nil {
		dst = fields.AppendBytes(append(dst, versionArrival), jsapi.AppendJSON(nil, s.Arrival))
	}
	if s.InitialRules != 0 {
		dst = append(dst, versionInitialRules, byte(s.InitialRules))
	}
	if s.Undo == nil {
		dst = append(dst, sectionVersion)
	} else {
		dst = fields.AppendBytes(append(dst, versionUndo), jsapi.AppendJSON(nil, s.Undo))
	}
	dst = binary.LittleEndian.AppendUint64(dst, uint64(s.Created))
	dst = binary.AppendUvarint(dst, s.Version)
	dst = binary.AppendUvarint(dst, s.Placement)
	dst = binary.AppendUvarint(dst, s.Converged)
	dst = fields.AppendBool(dst, s.Moving)
	dst = appendReplicas(dst, s.InitialReplicas)
	dst = appendReplicas(dst, s.Replicas)
	dst = appendReplicas(dst, s.Former)
	if slices.Equal(s.InitialJSON, s.JSON) {
		dst = fields.AppendBytes(dst, nil)
	} else {
		dst = fields.AppendBytes(dst, s.InitialJSON)
	}
	dst = fields.AppendText(dst, s.Account)
	return append(dst, s.JSON...)
}

func appendReplicas(dst []byte, replicas []Replica) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(replicas)))
	for _, r := range replicas {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, r.ID), uint64(r.Server))
	}
	return dst
}

func readReplicas(r *fields.Reader) []Replica {
	var replicas []Replica
	for range r.Count() {
		replicas = append(replicas, Replica{ID: r.Uvarint(), Server: ident.Server(r.Uvarint())})
	}
	return replicas
}

func (m *Machine) appendServers(dst []byte) []byte {
	dst = append(dst, sectionVersion)
	dst = binary.AppendUvarint(dst, uint64(len(m.planner.servers)))
	for _, id := range slices.Sorted(maps.Keys(m.planner.servers)) {
		dst = fields.AppendBytes(dst, jsapi.AppendJSON(nil, m.planner.servers[id]))
	}
	return dst
}

// RestoreSection loads a section into a fresh machine. It fails with ErrSection.
func (m *Machine) RestoreSection(id uint64, data []byte) error {
	if len(data) == 0 || !knownVersion(id, data[0]) {
		return fmt.Errorf("%w: %d of %d bytes has another version", ErrSection, id, len(data))
	}
	switch id {
	case headSection:
		return m.restoreHead(data)
	case serversSection:
		return m.restoreServers(data)
	case moverSection:
		return m.restoreMover(data)
	case pinsSection:
		return m.restorePins(data)
	}
	s, err := parseStream(data)
	if err != nil {
		return fmt.Errorf("stream of group %d: %w", id, err)
	}
	s.Group = ident.Group(id)
	if m.byGroup[ident.Group(id)] != nil || m.byName[s.key()] != nil {
		return fmt.Errorf("%w: group %d is there twice", ErrSection, id)
	}
	m.updateClaims(math.MaxInt)
	if m.claimsOf(s.Account).overlaps(Want(s.claimed()), s.Group) { // the streams were admitted in another order, or without a bound
		return fmt.Errorf("%w: group %d captures subjects of another stream", ErrSection, id)
	}
	m.insert(s)
	return nil
}

// knownVersion reports whether a section can have a version.
func knownVersion(id uint64, version byte) bool {
	if id == moverSection {
		return version == versionMover
	}
	if id == pinsSection {
		return version == versionPins
	}
	switch version {
	case versionUndo, versionInitialRules, versionArrival:
		return id > serversSection
	case versionRules:
		return id == headSection
	}
	return version == sectionVersion || version == versionStandalone
}

func (m *Machine) restoreHead(data []byte) error {
	r := fields.NewReader(data[1:])
	if data[0] == versionRules {
		m.version = rules.Version(r.Byte())
		if !m.version.Has(rules.VersionInState) || m.version > rules.Latest {
			return fmt.Errorf("%w: the version of its rules is %v, this server knows up to %v", ErrSection, m.version, rules.Latest)
		}
	}
	m.applied, m.lastTime, m.nextGroup = r.Fixed64(), int64(r.Fixed64()), ident.Group(r.Fixed64())
	if data[0] != versionStandalone {
		m.planner.nextReplica, m.registrations = r.Uvarint(), r.Uvarint()
		m.formed = r.Len() > 0
	}
	if m.formed && r.Byte() != 1 || !r.Done() {
		return fmt.Errorf("%w: head of %d bytes", ErrSection, len(data))
	}
	return nil
}

func (m *Machine) restoreServers(data []byte) error {
	r := fields.NewReader(data[1:])
	for range r.Count() {
		s := new(Server)
		if err := json.Unmarshal(r.Bytes(), s); err != nil {
			return fmt.Errorf("%w: server: %w", ErrSection, err)
		}
		if s.ID == 0 || m.planner.servers[s.ID] != nil {
			return fmt.Errorf("%w: server %d is there twice", ErrSection, s.ID)
		}
		m.putServer(s)
	}
	if !r.Done() || len(m.planner.servers) == 0 {
		return fmt.Errorf("%w: servers in %d bytes", ErrSection, len(data))
	}
	return nil
}

func (m *Machine) restoreMover(data []byte) error {
	if err := json.Unmarshal(data[1:], &m.mover); err != nil || m.mover.MaxMoves < 0 {
		return fmt.Errorf("%w: state of drains and rebalances in %d bytes", ErrSection, len(data))
	}
	return nil
}

// cutArrival returns the Arrival of a stream's section, and the rest, which begins with its own version.
func cutArrival(data []byte) (arrival *Arrival, rest []byte, err error) {
	if data[0] != versionArrival {
		return nil, data, nil
	}
	r := fields.NewReader(data[1:])
	arrival = new(Arrival)
	if json.Unmarshal(r.Bytes(), arrival) != nil || len(arrival.Servers) == 0 || arrival.Bytes < 0 {
		return nil, nil, fmt.Errorf("%w: invalid arrival of replicas", ErrSection)
	}
	rest = r.Rest()
	if len(rest) == 0 || !slices.Contains([]byte{sectionVersion, versionUndo, versionInitialRules}, rest[0]) {
		return nil, nil, fmt.Errorf("%w: no stream follows the arrival of its replicas", ErrSection)
	}
	return arrival, rest, nil
}

// cutInitialRules returns the InitialRules of a stream's section, and the rest, which begins with its own version.
func cutInitialRules(data []byte) (initial rules.Version, rest []byte, err error) {
	if data[0] != versionInitialRules {
		return 0, data, nil
	}
	if len(data) < 3 || data[2] != sectionVersion && data[2] != versionUndo {
		return 0, nil, fmt.Errorf("%w: no stream follows the version of its rules", ErrSection)
	}
	initial = rules.Version(data[1])
	if !initial.Has(rules.StreamsBeginRaised) || initial > rules.Latest {
		return 0, nil, fmt.Errorf("%w: the first version of its rules is %v, this server knows up to %v", ErrSection, initial, rules.Latest)
	}
	return initial, data[2:], nil
}

func parseStream(data []byte) (*Stream, error) {
	arrival, data, err := cutArrival(data)
	if err != nil {
		return nil, err
	}
	initial, data, err := cutInitialRules(data)
	if err != nil {
		return nil, err
	}
	r := fields.NewReader(data[1:]) // skip the version
	s := &Stream{InitialRules: initial, Arrival: arrival}
	if data[0] == versionUndo && (json.Unmarshal(r.Bytes(), &s.Undo) != nil || s.Undo == nil || len(s.Undo.Servers) == 0) {
		return nil, fmt.Errorf("%w: invalid origin of a move", ErrSection)
	}
	s.Created, s.Version = int64(r.Fixed64()), r.Uvarint()
	if data[0] != versionStandalone {
		s.Placement, s.Converged, s.Moving = r.Uvarint(), r.Uvarint(), r.Bool()
		s.InitialReplicas, s.Replicas, s.Former = readReplicas(&r), readReplicas(&r), readReplicas(&r)
		s.InitialJSON = slices.Clone(r.Bytes())
	}
	s.Account = string(r.Bytes())
	if r.Failed() {
		return nil, fmt.Errorf("%w: cut off in %d bytes", ErrSection, len(data))
	}
	if !distinct(s) {
		return nil, fmt.Errorf("%w: a server has two replicas", ErrSection)
	}
	config, err := jsapi.ParseStreamConfig(r.Rest())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSection, err)
	}
	if config.Replicas < 0 || config.Replicas > jsapi.ReplicasMax {
		return nil, fmt.Errorf("%w: %d replicas", ErrSection, config.Replicas)
	}
	s.Name, s.Config, s.JSON = config.Name, config, config.AppendJSON(nil)
	if len(s.InitialJSON) == 0 {
		s.InitialJSON = s.JSON
	}
	return s, nil
}

// Restored checks that the sections are consistent, after the last RestoreSection. It fails with ErrSection.
func (m *Machine) Restored() error {
	for _, s := range m.order {
		if s.Group < FirstGroup || s.Group >= m.nextGroup {
			return fmt.Errorf("%w: group %d, next is %d", ErrSection, s.Group, m.nextGroup)
		}
		for _, r := range slices.Concat(s.Replicas, s.Former) {
			if r.ID >= m.planner.nextReplica || m.planner.servers[r.Server] == nil {
				return fmt.Errorf("%w: group %d has replica %d on server %d", ErrSection, s.Group, r.ID, r.Server)
			}
		}
	}
	m.updateClaims(math.MaxInt)
	m.MarkClean()
	return nil
}

// Digest is a hash of the complete logical state; equal states have equal digests.
func (m *Machine) Digest() uint64 {
	head, _ := m.AppendSection(nil, headSection)
	if len(m.planner.servers) > 0 {
		head = m.appendServers(head)
	}
	if m.mover != (mover{}) {
		head, _ = m.AppendSection(head, moverSection)
	}
	head, _ = m.AppendSection(head, pinsSection)
	hash := fnv.New64a()
	hash.Write(binary.LittleEndian.AppendUint64(head, m.sum))
	return hash.Sum64()
}

// hashStream returns one stream's term of the digest.
func hashStream(s *Stream) uint64 {
	hash := fnv.New64a()
	hash.Write(appendStream(binary.LittleEndian.AppendUint64(nil, uint64(s.Group)), s))
	return hash.Sum64()
}
