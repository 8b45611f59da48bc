package consumer

// Scale is how often the thresholds are halved at which a stream divides its work or takes another path, such as TickMax. It lets the small
// streams of a simulation cross them. Servers always use 0.
//
// It changes what entries do, so all replicas of a stream must have the same Scale for all of its life.
type Scale uint8

// Of returns a threshold at this scale, which is at least 1.
func (s Scale) Of(threshold int) int { return max(threshold>>s, 1) }
