package scenario

// Signal lets tasks wait for the first of several events, such as a message or a timeout.
type Signal struct {
	tasks   Tasks
	fired   bool
	waiting []func()
}

// NewSignal returns a signal that has not fired.
func NewSignal(tasks Tasks) *Signal { return &Signal{tasks: tasks} }

// Fire resumes the tasks that wait, and returns when they wait again. It may be called anywhere, and any number of times.
func (s *Signal) Fire() {
	waiting := s.waiting
	s.fired, s.waiting = true, nil
	for _, resume := range waiting {
		resume()
	}
}

// Fired reports whether Fire has been called.
func (s *Signal) Fired() bool { return s.fired }

// Wait waits until Fire has been called. Only a task may call it.
func (s *Signal) Wait() {
	if !s.fired {
		s.tasks.Await(func(done func()) { s.waiting = append(s.waiting, done) })
	}
}
