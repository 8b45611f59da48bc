package consumer

import (
	"encoding/binary"
	"slices"

	"weir/model/effect"
	"weir/model/fields"
	"weir/spec/ident"
)

// A leader that fails may have recorded deliveries that never reached a worker. The next leader can deliver these again at once, but only
// if it is sure that no worker has them. So the state names the consumer's outlets: the processes that pass its deliveries on to clients.
// A leader sends a delivery only through an outlet that the applied state names, and the next leader asks each outlet how far it has got.

// Outlet is one run of a server's process. A later run knows nothing of what an earlier one has passed on.
type Outlet struct {
	Server ident.Server
	Boot   uint64
}

// outlets is the promise that each delivery with a consumer sequence above after has left through one of all, or not at all. If all is
// empty, nothing is promised.
type outlets struct {
	all   []Outlet
	after uint64
}

// outletBytes is the size of an encoded Outlet.
const outletBytes = 16

// AppendOutlet appends an outlet to the argument of SetOutlets.
func AppendOutlet(dst []byte, o Outlet) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(o.Server))
	return binary.LittleEndian.AppendUint64(dst, o.Boot)
}

func decodeOutlets(encoded []byte) (all []Outlet) {
	for ; len(encoded) >= outletBytes; encoded = encoded[outletBytes:] {
		all = append(all, Outlet{Server: ident.Server(binary.LittleEndian.Uint64(encoded)), Boot: binary.LittleEndian.Uint64(encoded[8:])})
	}
	return all
}

// Outlets returns the read-only outlets of the consumer. It has none until a leader names some.
func (s *State) Outlets() []Outlet { return s.outlets.all }

// SetOutlets replaces the outlets by those that AppendOutlet has encoded. It emits Delivered with the token, and a Result.
func (s *State) SetOutlets(b *Batch, token uint64, encoded []byte) {
	next := decodeOutlets(encoded)
	dropped := func(o Outlet) bool { return !slices.Contains(next, o) }
	// The deliveries so far may have left through a process that nobody will ask.
	if len(s.outlets.all) == 0 || slices.ContainsFunc(s.outlets.all, dropped) {
		s.outlets.after = s.delivered.Consumer
	}
	s.outlets.all = next
	if len(next) == 0 {
		s.outlets = outlets{}
	}

	e := b.Emit(effect.Delivered)
	e.Consumer, e.Token = s.id, token
	s.result(b, true)
}

// MayHaveUnreceived reports whether AppendUnreceived could find anything, once the credit is settled.
func (s *State) MayHaveUnreceived() bool {
	promised := len(s.outlets.all) > 0 && s.delivered.Consumer+s.Credit() > s.outlets.after
	return promised && (s.pending.live > 0 || s.Credit() > 0)
}

// AppendUnreceived appends the deliveries that await an ack although no client has got them, given that no outlet has passed on a consumer
// sequence above passed. It costs O(pending).
//
// A replica leaves out the redeliveries that precede its checkpoint, so replicas may differ.
func (s *State) AppendUnreceived(dst []Delivery, passed uint64) []Delivery {
	passed = max(passed, s.outlets.after)
	if len(s.outlets.all) == 0 || passed >= s.delivered.Consumer {
		return dst
	}

	for _, e := range s.pending.entries[s.pending.head:] {
		if latest := max(e.cseq, e.redeliveredAs); e.phase == waiting && latest > passed {
			dst = append(dst, Delivery{StreamSeq: e.seq, ConsumerSeq: latest, Deliveries: uint64(e.deliveries)})
		}
	}
	return dst
}

func (o *outlets) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, o.after)
	dst = binary.AppendUvarint(dst, uint64(len(o.all)*outletBytes))
	for _, outlet := range o.all {
		dst = AppendOutlet(dst, outlet)
	}
	return dst
}

func (o *outlets) read(r *fields.Reader) {
	o.after = r.Uvarint()
	encoded := r.Bytes()
	if len(encoded) == 0 || len(encoded)%outletBytes != 0 {
		r.Fail()
		return
	}
	o.all = decodeOutlets(encoded)
}

// digest adds the outlets to the digest h, which stays as it is without any.
func (o *outlets) digest(h uint64) uint64 {
	for _, outlet := range o.all {
		h = mix(mix(mix(h^o.after)^uint64(outlet.Server)) ^ outlet.Boot)
	}
	return h
}
