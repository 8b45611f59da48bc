package collector

import "weir/node/monitor"

//go:generate go tool stringer -type=Refusal -output=enum_string.go

// Refusal is a way in which a client is turned away outside the engine.
type Refusal uint8

const (
	// NotAccepted is a connection that a listener could not take.
	NotAccepted Refusal = iota
	// CertificateRejected is a TLS handshake in which one side did not trust the other.
	CertificateRejected
	// CalloutFailed is a login for which the callout service gave no valid answer in time.
	CalloutFailed
	// ResolverFailed is a lookup of an account that neither found it nor showed that there is none.
	ResolverFailed
	// LoginOverdue is a login that ended while it waited for others to be verified.
	LoginOverdue

	refusalCount = iota
)

var refusalProblems = [refusalCount]monitor.Problem{
	NotAccepted: {
		Kind: monitor.ProblemConnectionsFull, Item: "open files", What: "clients are refused because the server cannot accept their connections",
		Remedy: "Raise the limit of open files (ulimit -n) and restart, or find the application that leaks connections. " +
			"On Linux, prlimit --pid PID --nofile=N raises the limit of the running server.",
		Command: "nats server report connections",
	},
	CertificateRejected: {
		Kind: monitor.ProblemHandshakeFailed, What: "TLS handshakes fail because one side rejects the other",
		Remedy: monitor.ProblemHandshakeFailed.Remedy(),
	},
	CalloutFailed: {
		Kind: monitor.ProblemLoginUndecided, Item: "callout", What: "logins fail because the callout service gives no valid answer in time",
		Remedy: "Start the callout service, or check its keys and its response time. The server's log has the reasons. " +
			"The service should answer wrong credentials with an error, not with silence.",
	},
	ResolverFailed: {
		Kind: monitor.ProblemLoginUndecided, Item: "resolver", What: "logins fail because the resolver cannot fetch their accounts",
		Remedy: "Check that the account server is running and reachable. The log of this server has the reasons.",
	},
	LoginOverdue: {
		Kind: monitor.ProblemLoginUndecided, Item: "overload", What: "logins time out while the server verifies other credentials",
		Remedy: "Raise the clients' connect timeout, lower the cost of bcrypt, or add processors.",
	},
}

// NoteRefusal counts a refusal at a monotonic time. detail is shown with the problem, so it must hold no secret.
func (v *Collector) NoteRefusal(r Refusal, mono int64, detail string) {
	v.refusals[r].Note(mono, detail)
}
