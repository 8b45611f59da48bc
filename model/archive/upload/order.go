package upload

import (
	"slices"

	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/model/mqtt"
	"weir/model/subject"
)

// Order returns the names of an account's streams in the order in which they are to be restored.
//
// The MQTT sessions come first, since the first device that connects takes their name. Then come the streams that take dead letters, and
// then the others as given. But each stream comes behind those that it copies: a restored origin keeps the consumers through which it is
// copied, and so their messages, until the copies are there. Cycles are cut anywhere.
func Order(configs []*jsapi.StreamConfig) (names []string) {
	unplaced := map[string]*jsapi.StreamConfig{}
	for _, config := range configs {
		unplaced[config.Name] = config
	}

	var place func(name string)
	place = func(name string) {
		config := unplaced[name]
		if config == nil {
			return
		}
		delete(unplaced, name)
		for _, origin := range config.Origins() {
			place(origin.Name)
		}
		names = append(names, name)
	}

	place(mqtt.StreamName)
	for _, config := range configs {
		if TakesDeadLetters(config) {
			place(config.Name)
		}
	}
	for _, config := range configs {
		place(config.Name)
	}
	return names
}

// TakesDeadLetters reports whether a stream captures the advisories about messages that have used up their deliveries. A restored
// consumer sends those that are overdue at once, and only once.
func TakesDeadLetters(config *jsapi.StreamConfig) bool {
	captures := func(pattern string) bool { return subject.Overlaps(pattern, advisory.SubjectConsumerMaxDeliver+">") }
	return slices.ContainsFunc(config.Subjects, captures)
}
