package task_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/sim/internal/task"
)

// stage is a runner whose tasks wait for named events.
type stage struct {
	task.Runner
	fire map[string]func()
	log  []string
}

func newStage(t *testing.T) *stage {
	s := &stage{fire: map[string]func(){}}
	t.Cleanup(s.Close)
	return s
}

func (s *stage) note(text string) { s.log = append(s.log, text) }

func (s *stage) wait(event string) {
	s.Await(func(done func()) { s.fire[event] = done })
	s.note(event)
}

func (s *stage) expect(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(s.log, want) {
		t.Fatalf("the log is %q, want %q", s.log, want)
	}
}

func panicOf(f func()) (value any) {
	defer func() { value = recover() }()
	f()
	return nil
}

func TestATaskContinuesWhereACallbackWouldRun(t *testing.T) {
	s := newStage(t)
	s.Go(func() {
		s.Await(func(done func()) { done() })
		s.note("begun")
		s.wait("a")
		s.wait("b")
	})
	s.expect(t, "begun")

	s.Go(func() {
		s.fire["a"]()
		s.note("fired")
		s.wait("c")
	})
	s.fire["c"]()
	s.fire["b"]()
	s.expect(t, "begun", "a", "fired", "c", "b")
}

func TestAllWaitsForEveryScript(t *testing.T) {
	s := newStage(t)
	s.Go(func() {
		s.All()
		s.All(func() { s.note("at once") })
		s.All(func() { s.wait("a") }, func() {}, func() { s.wait("b") })
		s.note("all")
		s.wait("c")
	})
	for _, event := range []string{"b", "a", "c"} {
		s.fire[event]()
	}
	s.expect(t, "at once", "b", "a", "all", "c")
}

func TestCloseEndsTheTasksThatWait(t *testing.T) {
	s := newStage(t)
	s.Go(func() {
		defer s.note("parent ended")
		s.All(func() {
			defer s.note("child ended")
			s.GiveUp()
			s.note("child went on")
		})
		s.note("parent went on")
	})
	s.expect(t)

	s.Close()
	s.expect(t, "parent ended", "child ended")
}

func brokenScript() { panic("broken") }

func TestAPanicKeepsItsValueAndItsStack(t *testing.T) {
	s := newStage(t)
	s.Go(func() {
		s.wait("a")
		s.All(brokenScript)
	})

	p, _ := panicOf(s.fire["a"]).(*task.Panic)
	if p == nil || p.Value != "broken" || !strings.Contains(p.Error(), "brokenScript") {
		t.Fatalf("the panic is %v", p)
	}
}

func TestMisuseIsExplained(t *testing.T) {
	for _, c := range []struct {
		name, want string
		misuse     func(*stage)
	}{
		{name: "outside a task", want: "only a task can wait", misuse: func(s *stage) { s.wait("a") }},
		{name: "in a callback", want: "only a task can wait", misuse: func(s *stage) {
			s.Go(func() { s.Await(func(func()) { s.wait("a") }) })
		}},
		{name: "done twice", want: "called twice", misuse: func(s *stage) {
			s.Go(func() { s.wait("a") })
			s.fire["a"]()
			s.fire["a"]()
		}},
	} {
		if got := fmt.Sprint(panicOf(func() { c.misuse(newStage(t)) })); !strings.Contains(got, c.want) {
			t.Errorf("%s: the panic is %q, want %q", c.name, got, c.want)
		}
	}
}
