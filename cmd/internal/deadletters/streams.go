package deadletters

import (
	"fmt"
	"slices"

	"weir/model/jsapi"
	"weir/model/subject"
)

// stream is the configuration of a stream and of its consumers.
type stream struct {
	*jsapi.StreamConfig
	consumers []*jsapi.ConsumerInfo
}

// stream returns the stream of a name, the same one at each call.
func (c *Client) stream(name string) (*stream, error) {
	if s := c.streams[name]; s != nil {
		return s, nil
	}
	if !subject.ValidLiteral(name) || subject.TokenCount(name) != 1 {
		return nil, fmt.Errorf("%q is not the name of a stream; weir dead-letters list shows the stream of each dead letter", name)
	}
	info, err := c.info(name)
	if err != nil {
		return nil, err
	}

	s := &stream{StreamConfig: &info.Config}
	for more := true; more; {
		page, err := call[jsapi.ConsumerListResponse](c, "CONSUMER.LIST."+name, jsapi.Paged{Offset: len(s.consumers)})
		if err != nil {
			return nil, err
		}
		if len(page.Missing) > 0 {
			return nil, fmt.Errorf("the consumers of %s are unavailable; try again when the stream has a leader", name)
		}
		s.consumers = append(s.consumers, page.Consumers...)
		more = len(page.Consumers) > 0 && len(s.consumers) < page.Total
	}
	c.streams[name] = s
	return s, nil
}

// Streams returns the configurations of all streams of the account. It fails if one is unavailable.
func (c *Client) Streams() ([]*jsapi.StreamConfig, error) {
	if c.account != nil {
		return c.account, nil
	}

	all := []*jsapi.StreamConfig{}
	for more := true; more; {
		page, err := call[jsapi.StreamListResponse](c, "STREAM.LIST", jsapi.Paged{Offset: len(all)})
		if err != nil {
			return nil, err
		}
		if len(page.Missing) > 0 {
			return nil, fmt.Errorf("the stream %s is unavailable; try again when it has a leader", page.Missing[0])
		}
		for _, info := range page.Streams {
			all = append(all, &info.Config)
		}
		more = len(page.Streams) > 0 && len(all) < page.Total
	}
	c.account = all
	return all, nil
}

// deadLetterSubjects returns the distinct dead-letter subjects of the stream's consumers.
func (s *stream) deadLetterSubjects() (subjects []string) {
	for _, c := range s.consumers {
		if to := c.Config.DeadLetterSubject(); to != "" {
			subjects = append(subjects, to)
		}
	}
	slices.Sort(subjects)
	return slices.Compact(subjects)
}

func (s *stream) consumerConfigs() (configs []*jsapi.ConsumerConfig) {
	for _, c := range s.consumers {
		configs = append(configs, c.Config)
	}
	return configs
}

// readers returns the names of the consumers that select a subject.
func (s *stream) readers(literal string) (names []string) {
	for _, c := range s.consumers {
		if subject.Selected(literal, c.Config.Filters()) {
			names = append(names, c.Name)
		}
	}
	return names
}

// takes reports whether a stream captures the messages that are published to a subject.
func takes(config *jsapi.StreamConfig, literal string) bool {
	return len(config.Subjects) > 0 && subject.Selected(literal, config.Subjects)
}

// copyOf returns the mirror or source through which a stream copies a subject from another stream of its account, or nil.
func copyOf(config *jsapi.StreamConfig, origin, literal string) *jsapi.StreamSource {
	for _, source := range append(slices.Clip(config.Sources), config.Mirror) {
		if source != nil && source.Name == origin && source.External == nil && subject.Selected(literal, source.Filters()) {
			return source
		}
	}
	return nil
}

// renames reports whether one of the transforms stores a message under another subject than the given one.
func renames(literal string, transforms ...jsapi.SubjectTransform) bool {
	return slices.ContainsFunc(transforms, func(t jsapi.SubjectTransform) bool {
		if t.Destination == "" { // such a transform of a source only selects
			return false
		}
		mapping, err := subject.NewMapping(t.Source, t.Destination)
		if err != nil {
			return true
		}
		to, applies := mapping.Append(nil, []byte(literal), 0)
		return applies && (string(to) != literal || mapping.Random())
	})
}

// renames reports whether the stream's own transform changes a subject.
func (s *stream) renames(literal string) bool {
	return s.SubjectTransform != nil && renames(literal, *s.SubjectTransform)
}
