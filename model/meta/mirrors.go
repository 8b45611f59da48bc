package meta

import (
	"slices"

	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/subject"
	"weir/spec/ident"
)

// Mirrors returns the mirrors of a stream within its account, oldest first.
func (m *Machine) Mirrors(account, name string) []*Stream {
	return slices.DeleteFunc(m.Copiers(account, name), func(s *Stream) bool { return s.Config.Mirror == nil })
}

// Copiers returns the streams that mirror or source a stream within its account, oldest first.
func (m *Machine) Copiers(account, name string) []*Stream {
	groups := m.copiers[key{account, name}]
	if len(groups) == 0 {
		return nil
	}
	streams := make([]*Stream, len(groups))
	for i, group := range groups {
		streams[i] = m.byGroup[group]
	}
	return streams
}

// DirectReader returns the stream that answers direct gets for a name, or nil. That is the stream of this name if it exists, because only
// it has every acknowledged message. Otherwise it is the oldest mirror of that name with mirror_direct.
func (m *Machine) DirectReader(account, name string) *Stream {
	if s := m.Stream(account, name); s != nil {
		return s
	}
	if groups := m.directMirrors[key{account, name}]; len(groups) > 0 {
		return m.byGroup[groups[0]]
	}
	return nil
}

// MirrorsDirectly reports whether s is a mirror with mirror_direct of an origin with that name. An external origin can have the name of s.
func (s *Stream) MirrorsDirectly(name string) bool {
	return len(s.directOrigins()) > 0 && s.Config.Mirror.Name == name
}

// directOrigins returns the origin, local or external, for which s may answer direct gets.
func (s *Stream) directOrigins() []*jsapi.StreamSource {
	if c := s.Config; c.Mirror != nil && c.MirrorDirect && !c.Restoring() {
		return []*jsapi.StreamSource{c.Mirror}
	}
	return nil
}

// CheckOrigin applies jsapi.StreamConfig.CheckOrigin for each existing stream that config copies, and rejects cycles.
func (m *Machine) CheckOrigin(account string, config *jsapi.StreamConfig, pedantic bool) *jsapi.Error {
	// Updates of other streams may have given a restored one origins that a new one could not have.
	restored := config.Restoring() && m.Version().Has(rules.RestoreAcceptsOrigins)
	for _, copied := range config.Origins() {
		if origin := m.byName[key{account, copied.Name}]; origin != nil {
			if refused := config.CheckOrigin(origin.Config, pedantic); refused != nil && !restored {
				return refused
			}
		}
	}
	if m.formsCycle(account, config, restored) {
		return jsapi.CodeStreamInvalidConfig.With("detected cycle")
	}
	return nil
}

// formsCycle follows mirrors and sources from config and reports whether it reaches a stream twice. That is either a loop or a stream whose
// messages would arrive twice. As in nats-server, a source whose filter does not overlap the copying stream's subjects is exempt.
// With loopsOnly, only config itself counts.
func (m *Machine) formsCycle(account string, config *jsapi.StreamConfig, loopsOnly bool) bool {
	passed := map[string]bool{}
	for next := []*jsapi.StreamConfig{config}; len(next) > 0; next = next[1:] {
		at := next[0]
		if passed[at.Name] { // several sources may name one stream, each with a filter of its own
			continue
		}
		passed[at.Name] = true
		for _, copied := range at.Origins() {
			selects := func(own string) bool { return subject.Overlaps(own, copied.FilterSubject) }
			if passed[copied.Name] {
				counts := !loopsOnly || copied.Name == config.Name
				if counts && (at.Mirror != nil || copied.FilterSubject == "" || slices.ContainsFunc(at.Subjects, selects)) {
					return true
				}
				continue
			}
			if origin := m.byName[key{account, copied.Name}]; origin != nil {
				next = append(next, origin.Config)
			}
		}
	}
	return false
}

// copiers maps a stream, which need not exist, to the groups of the streams that copy it, in ascending order.
type copiers map[key][]ident.Group

// add records that s copies the origins; remove undoes that.
func (c copiers) add(s *Stream, origins []*jsapi.StreamSource) {
	for _, copied := range origins {
		id := key{s.Account, copied.Name}
		if at, found := slices.BinarySearch(c[id], s.Group); !found { // a stream may have several sources of one name
			c[id] = slices.Insert(c[id], at, s.Group)
		}
	}
}

func (c copiers) remove(s *Stream, origins []*jsapi.StreamSource) {
	for _, copied := range origins {
		id := key{s.Account, copied.Name}
		if at, found := slices.BinarySearch(c[id], s.Group); found {
			c[id] = slices.Delete(c[id], at, at+1)
		}
		if len(c[id]) == 0 {
			delete(c, id)
		}
	}
}
