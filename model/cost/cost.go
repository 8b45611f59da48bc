// Package cost is the one table of what work costs. The engine may not read a clock, so it estimates: to decide where a slice of long work
// or a log entry ends, and whose turn it is. docs/internals/delivery.md says which budget uses the estimates for what.
//
// No price reaches replicated state, so changing one needs no new version. The prices of an atomic batch decide which batches a leader
// refuses: raising one is a new refusal.
package cost

// Work is an amount of processor time, in nanoseconds of a small virtual machine.
type Work int64

// Slice is the piece in which long work is done, about a millisecond. Other clients are served between two slices.
const Slice = SliceVisits * Visit

// SliceVisits is a Slice as a budget of visits.
const SliceVisits = 4096

// The prices of work in a state machine.
const (
	// Command is applying the cheapest command, such as an ack or an empty publish.
	Command Work = 1000
	// Request is applying a command that comes from the API, such as one that creates a consumer, without its searches.
	Request Work = 20_000
	// Visit is one step through the messages or subjects of an index. A parameter named budget counts these.
	Visit Work = 250
	// Examine is reading what is at hand about one subject, message or consumer.
	Examine Work = 100
	// Search is starting a search for a pattern.
	Search Work = 1200
	// RemoveMessage is removing one message, RemoveSubject one subject that a pattern matches.
	RemoveMessage Work = 400
	RemoveSubject Work = 800
	// Marker is replacing a message by a delete marker.
	Marker Work = 1500
)

// The prices of what one message means for one consumer.
const (
	// Notify is telling a consumer that a message was stored or removed.
	Notify Work = 8
	// View is adding a message to the view of a filter, or removing it.
	View Work = 30
	// Forget is taking a message from a consumer as part of a larger removal.
	Forget Work = 80
	// Wake is an effect of a notification, such as waking the consumer.
	Wake Work = 320
	// Terminate is taking a pending message from a consumer, if nobody subscribes to the advisory.
	Terminate Work = 500
)

// The prices of talking to clients.
const (
	// Match is finding one subscription of a message, or handing the message to it.
	Match Work = 125
	// Send is reading a stored message and sending it, to a consumer's client or for a direct get.
	Send Work = 2000
	// Advisory is building and sending an advisory.
	Advisory Work = 6000
	// Response is building the smallest response of the API, Listed looking at one stream for a list.
	Response Work = 20_000
	Listed   Work = 10_000
	// Usage is adding one stream to the usage of its account.
	Usage Work = 1500
	// The prices of one byte: of JSON that is decoded and validated, encoded, or checked once more, and of a payload that is copied.
	DecodeByte Work = 100
	EncodeByte Work = 30
	CheckByte  Work = 4
	CopyByte   Work = 2
)

// Of returns the price of n pieces of work.
func Of[N ~int | ~int64 | ~uint64](n N, each Work) Work { return Work(n) * each }
