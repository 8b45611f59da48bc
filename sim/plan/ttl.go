package plan

import "fmt"

// TTLStream is a stream whose messages have TTLs. Each has a subject of its own, on which a marker takes its place.
type TTLStream struct {
	// Name is its name, Replicas how many servers hold it; 0 is one.
	Name     string       `json:"name"`
	Replicas int          `json:"replicas,omitempty"`
	Messages []TTLMessage `json:"messages"`
}

// TTLMessage is one message, which is published once.
type TTLMessage struct {
	AtMillis int64 `json:"at_ms"`
	// Seconds is how long it lives; 0 is forever.
	Seconds int `json:"s,omitempty"`
}

// ttlMessagesMax bounds the messages of a plan that have TTLs.
const ttlMessagesMax = 64

// EndsEarly and MarksTwice are planted faults that need TTLs to show.
const (
	EndsEarly  = "ends-early"
	MarksTwice = "marks-twice"
)

// addTTLStream draws whether there are messages with TTLs.
func (g *generator) addTTLStream() {
	r := g.rand("lives")
	if g.Plant != EndsEarly && g.Plant != MarksTwice && (g.Plant != "" || g.Porcupine || !r.Chance(200)) {
		return
	}
	l := &TTLStream{Name: "LIVES"}
	if g.Nodes > 1 {
		l.Replicas = 3
	}
	for range r.Between(4, 24) {
		life := TTLMessage{AtMillis: int64(r.Below(int(g.HealMillis) + 1)), Seconds: r.LogBetween(1, 20)}
		if r.Chance(150) {
			life.Seconds = 0
		}
		l.Messages = append(l.Messages, life)
	}
	g.Lives = l
}

func validateTTLStream(p *Plan) error {
	if p.Lives == nil {
		return nil
	}
	if len(p.Lives.Messages) > ttlMessagesMax {
		return fmt.Errorf("%w: %d messages with life times", ErrInvalid, len(p.Lives.Messages))
	}
	for i, l := range p.Lives.Messages {
		if l.AtMillis < 0 || l.AtMillis > HealMillisMax || l.Seconds < 0 || l.Seconds > 60 {
			return fmt.Errorf("%w: life time %d", ErrInvalid, i)
		}
	}
	return nil
}
