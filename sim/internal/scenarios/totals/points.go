package totals

import (
	"fmt"
	"slices"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/scenario"
	"weir/sim/internal/scenarios/features"
)

// pointsMax bounds the restore points of a run, each of which is restored at its end.
const pointsMax = 4

// point is a restore point: the archives of the input and of all outputs, which were asked for at one moment.
type point struct {
	number   int
	archives map[string]*features.Archive
	// inInput and retired are as in story, for the input of the archive.
	inInput, retired []int
	// inputReplaced is set once the input has lost orders that the outputs of this point may lack.
	inputReplaced bool
}

func streams() []string { return []string{input, bucket, counter, queue} }

// backUp tries to make a restore point while orders arrive and the workers are busy. Without faults, it tries until it has one.
func (s *story) backUp(r *keyed.Rand) {
	for want := min(len(s.points)+1, pointsMax); len(s.points) < want; s.Sleep(time.Second / 4) {
		var archives map[string]*features.Archive
		var confirmed int
		s.All(
			func() { s.publish(r.Between(2, 5)) },
			func() {
				s.Sleep(time.Duration(r.LogBetween(1, 30)) * time.Millisecond)
				confirmed = len(s.inInput)
				archives = s.download(r)
			},
		)

		if archives != nil {
			s.addPoint(archives, confirmed)
		}
		if archives != nil || !s.calm {
			return
		}
	}
}

// download returns the archives of one moment, which it fetches in any order. It returns nil if any stream has lost the moment.
func (s *story) download(r *keyed.Rand) map[string]*features.Archive {
	// Downloads change nothing, so they leave no stragglers.
	c := s.client.Client
	var moment struct{ ID string }
	begun := c.Request(scenario.API("STREAM.SNAPSHOT."+input, `{"weir_moment":{"action":"begin"}}`))
	if !begun.Succeeded() || !begun.Decode(&moment) {
		return nil
	}

	archives := map[string]*features.Archive{}
	for left := streams(); len(left) > 0; {
		i := r.Below(len(left))
		name := left[i]
		left = slices.Delete(left, i, i+1)

		s.Sleep(time.Duration(r.LogBetween(1, 100)) * time.Millisecond)
		archives[name] = features.TryBackup(c, name, map[string]any{"weir_moment": map[string]any{"id": moment.ID}})
		if archives[name] == nil {
			archives = nil
			break
		}
	}
	c.Request(scenario.API("STREAM.SNAPSHOT."+input, `{"weir_moment":{"action":"end","id":%q}}`, moment.ID))
	return archives
}

// addPoint keeps the archives of a moment. So many orders had their PubAcks before the moment was asked for.
func (s *story) addPoint(archives map[string]*features.Archive, confirmed int) {
	last := int(archives[input].LastSeq)
	if last < confirmed || last > len(s.inInput) {
		s.fail("backup", "the archive of %s ends at sequence %d, but the stream had %d orders before and %d after", input, last, confirmed, len(s.inInput))
	}
	s.points = append(s.points, &point{number: len(s.points) + 1, archives: archives, inInput: slices.Clone(s.inInput[:last]), retired: s.retired})
}

// Only the newest point is restored while the run goes on. The points then all lie on one history of each output, so that a sequence
// up to the end of an archive means the same message in the archive as in the stream that it replaces.

// latest returns the newest point, or nil.
func (s *story) latest() *point {
	if len(s.points) == 0 {
		return nil
	}
	return s.points[len(s.points)-1]
}

// restoreInput takes only the input back. Finished orders come again, and new orders get the sequences of those that are gone.
func (s *story) restoreInput(*keyed.Rand) {
	if p := s.latest(); p != nil {
		s.retireInput("before the input is restored")
		s.withoutWorkers(func() { s.restore(p, input) })
	}
}

// restoreOutput takes one output back, and repairs it by replaying the input. That needs an input which still has the orders.
func (s *story) restoreOutput(r *keyed.Rand) {
	p := s.latest()
	if p == nil || p.inputReplaced || s.Values[workQueue] != 0 {
		return
	}
	o := keyed.Pick(r, s.outputs...)
	s.withoutWorkers(func() {
		s.restore(p, o.name)
		s.replay(r)
	})
	s.completeAndCheck(fmt.Sprintf("after %s was restored and the input replayed", o.name))
}

func (s *story) restoreLatest(*keyed.Rand) {
	if p := s.latest(); p != nil {
		s.restorePoint(p)
	}
}

// restoreEveryPoint makes a last point if there is room for it, and goes back through all points.
func (s *story) restoreEveryPoint() {
	s.backUp(s.client.Key().Rand("totals last point"))
	for _, p := range slices.Backward(s.points) {
		s.restorePoint(p)
	}
}

// restorePoint takes all streams back. No reset follows, so an order that the point has as acknowledged does not come again.
func (s *story) restorePoint(p *point) {
	s.withoutWorkers(func() {
		for _, name := range streams() {
			s.restore(p, name)
		}
		s.retired = p.retired
	})
	s.completeAndCheck(fmt.Sprintf("after restore point %d was restored", p.number))
}

// restore replaces one stream by its archive.
func (s *story) restore(p *point, name string) {
	s.delete(name)
	if refusal := p.archives[name].Restore(s.client); refusal != "" {
		s.fail("restore-refused", "%s cannot be restored from point %d: %s", name, p.number, refusal)
	}
	s.outwaitStragglers()

	if name == input {
		s.inInput = slices.Clone(p.inInput)
	}
	for _, o := range s.outputs {
		if o.name == name {
			o.rollBack(p.archives[name].LastSeq)
		}
	}
}
