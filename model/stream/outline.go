package stream

import "weir/model/jsapi"

// outline is what a machine of Outline says about the state that it stands for.
type outline struct {
	state  jsapi.StreamState
	digest uint64
}

// Outline returns a machine that stands for m while m is not in memory. It has the configuration, the position, the State, the Bytes and
// the Digest of m, but neither messages nor consumers. It must not be given an entry, and must not answer a client.
func (m *Machine) Outline() *Machine {
	o := New(Options{Account: m.account, Name: m.name, Config: m.config, Version: m.version})
	o.head = m.head
	o.outline = &outline{state: m.State(), digest: m.Digest()}
	return o
}

// Bytes returns the size of all messages, as the limits count it.
func (m *Machine) Bytes() uint64 {
	if m.outline != nil {
		return m.outline.state.Bytes
	}
	return m.Reader.Bytes()
}

// IsOutline reports whether the machine is a result of Outline.
func (m *Machine) IsOutline() bool { return m.outline != nil }
