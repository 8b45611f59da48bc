package backup

import "weir/model/jsapi"

// backupOrder puts origins first: a message that leaves its origin between two moments is then in both backups rather than in neither, and the
// source passes over it after a restore. Only the mirrors of a stream with limits retention come just before it, so that they hold
// nothing which it lacks.
func backupOrder(configs []*jsapi.StreamConfig) []string {
	mirrors := map[string][]string{}
	for _, config := range configs {
		if origin := mirrored(config); origin != "" {
			mirrors[origin] = append(mirrors[origin], config.Name)
		}
	}

	for _, config := range configs {
		if config.Retention != jsapi.LimitsRetention {
			delete(mirrors, config.Name)
		}
	}
	return originsFirst(configs, mirrors)
}

// mirrored returns the stream of the same account that a stream mirrors, or "".
func mirrored(config *jsapi.StreamConfig) string {
	if config.Mirror == nil || config.Mirror.External != nil {
		return ""
	}
	return config.Mirror.Name
}

// originsFirst orders the names. early lists for a stream those that come right before it instead. Cycles are cut anywhere.
func originsFirst(configs []*jsapi.StreamConfig, early map[string][]string) (names []string) {
	placed := map[string]bool{}
	var place func(name string)
	place = func(name string) {
		if placed[name] {
			return
		}
		placed[name] = true
		for _, other := range early[name] {
			place(other)
		}
		names = append(names, name)
	}

	unvisited := map[string]*jsapi.StreamConfig{}
	for _, config := range configs {
		unvisited[config.Name] = config
	}
	var visit func(name string)
	visit = func(name string) {
		config := unvisited[name]
		if config == nil {
			return
		}
		delete(unvisited, name)
		for _, origin := range config.Origins() {
			visit(origin.Name)
		}
		place(name)
	}

	for _, config := range configs {
		visit(config.Name)
	}
	return names
}
