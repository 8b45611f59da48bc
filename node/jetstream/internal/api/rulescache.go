package api

import (
	"bytes"

	"weir/model/cost"
	"weir/model/readrules"
	"weir/spec/ident"
)

// rulesCache remembers the read rules of recent requests, and what they mean for their streams, so that a request neither parses its rules
// nor searches the stream anew. The zero value is empty. Its answers are never stale, so forgetting them costs only time.
type rulesCache struct {
	// checked is keyed by the value of readrules.Field, and subscribers by that of readrules.SubscriberField. bytes estimates their size.
	checked     map[string]*readrules.Rules
	subscribers map[string]*readrules.Subscriber
	bytes       int

	surveys map[surveyKey]*cachedSurvey
}

type surveyKey struct {
	subscriber *readrules.Subscriber
	stream     ident.Group
}

// cachedSurvey is what one user's rules mean for one stream.
type cachedSurvey struct {
	stream ident.Group
	// survey is nil at first. Its scope is right for the catalog at catalogIndex.
	survey       *readrules.Survey
	catalogIndex uint64
	// The last step of the survey saw the stream in this epoch, at the log index applied. If that step was complete, rules is its result.
	epoch, applied uint64
	complete       bool
	rules          *readrules.Rules
}

// restart begins a new survey.
func (k *cachedSurvey) restart(scope *readrules.Scope) {
	k.survey, k.applied, k.complete, k.rules = scope.Survey(), 0, false, nil
}

const (
	// cachedRulesBytes and cachedSurveys are the sizes at which the cache starts over.
	cachedRulesBytes = 64 << 20
	cachedSurveys    = 16 << 10
	// indexBytes is about the memory that one token takes in the index of a list of patterns.
	indexBytes = 100
)

// parseChecked is readrules.Parse.
func (k *rulesCache) parseChecked(value []byte) (*readrules.Rules, error) {
	if known := k.checked[string(value)]; known != nil {
		return known, nil
	}
	text := string(value)
	parsed, err := readrules.Parse(text)
	if err == nil {
		k.reserve(value)
		k.checked[text] = parsed
	}
	return parsed, err
}

// parseSubscriber is readrules.ParseSubscriber. It also returns the work, because such rules can have any size.
func (k *rulesCache) parseSubscriber(value []byte) (*readrules.Subscriber, cost.Work, error) {
	if known := k.subscribers[string(value)]; known != nil {
		return known, 0, nil
	}
	text := string(value)
	parsed, err := readrules.ParseSubscriber(text)
	if err == nil {
		k.reserve(value)
		k.subscribers[text] = parsed
	}
	return parsed, cost.Of(len(value), cost.DecodeByte), err
}

// ParsedSubscribers remembers the subscribe rules of recent requests outside the API. The zero value is empty.
type ParsedSubscribers struct{ cache rulesCache }

// Parse is readrules.ParseSubscriber.
func (p *ParsedSubscribers) Parse(value []byte) (*readrules.Subscriber, error) {
	parsed, _, err := p.cache.parseSubscriber(value)
	return parsed, err
}

// reserve makes room for the rules of one field.
func (k *rulesCache) reserve(value []byte) {
	tokens := 1 + bytes.Count(value, []byte(" ")) + bytes.Count(value, []byte("."))
	size := len(value) + indexBytes*tokens
	if k.checked == nil || k.bytes+size > cachedRulesBytes {
		*k = rulesCache{checked: map[string]*readrules.Rules{}, subscribers: map[string]*readrules.Subscriber{}}
	}
	k.bytes += size
}

// survey returns the place for a survey, which is empty if the survey is not known.
func (k *rulesCache) survey(key surveyKey) *cachedSurvey {
	if known := k.surveys[key]; known != nil {
		return known
	}
	if k.surveys == nil || len(k.surveys) >= cachedSurveys {
		k.surveys = map[surveyKey]*cachedSurvey{}
	}
	k.surveys[key] = &cachedSurvey{stream: key.stream}
	return k.surveys[key]
}
