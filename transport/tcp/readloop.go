package tcp

// A Borrower uses the goroutine of a connection between two reads, which is cheaper than waking another one.
type Borrower interface {
	// Borrow is called when the input of a read has been handled. If its work takes too long, it has another goroutine call resume, which
	// goes on reading. It must then return true, and the borrowed goroutine leaves the connection alone.
	Borrow(resume func()) (resumed bool)
}

// readLoop reads a connection until it ends, on one goroutine at a time.
type readLoop struct {
	// read reads once and handles the input, and wait precedes each further read. Each reports false if the connection has ended.
	read, wait func() bool
	borrower   Borrower // may be nil
	ended      func()
}

// run returns when the connection has ended, or when another goroutine has taken it over.
func (l *readLoop) run() {
	resume := l.resume // allocates, so not in the loop
	for l.read() {
		if l.borrower != nil && l.borrower.Borrow(resume) {
			return
		}
		if !l.wait() {
			break
		}
	}
	l.ended()
}

func (l *readLoop) resume() {
	if l.wait() {
		l.run()
	} else {
		l.ended()
	}
}
