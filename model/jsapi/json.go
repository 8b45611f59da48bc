package jsapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"weir/model/jsapi/longlist"
	"weir/spec/assert"
)

// Decode parses a request body into v as nats-server does. The body may hold several JSON values, each overwriting the previous one; an
// empty body leaves v unchanged. Unknown fields are an error only if strict is set. Errors have CodeInvalidJSON.
func Decode(body []byte, v any, strict bool) *Error {
	if h, ok := v.(longlist.Holder); ok && longlist.Decode(body, h, func(rest []byte) bool { return decode(rest, v, strict) == nil }) {
		return nil
	}
	return decode(body, v, strict)
}

func decode(body []byte, v any, strict bool) *Error {
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()
	for {
		err := decoder.Decode(v)
		if err == nil {
			continue
		}
		if err == io.EOF {
			return nil
		}
		if !strict {
			if err = json.Unmarshal(body, v); err == nil {
				return nil
			}
			return CodeInvalidJSON.With(err.Error())
		}
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			err = fmt.Errorf("%w at offset %d", err, syntax.Offset)
		}
		return CodeInvalidJSON.With(err.Error())
	}
}

// Unmarshal is like json.Unmarshal for a zero value that holds a configuration, and faster if that has many subjects or filters.
func Unmarshal(data []byte, v longlist.Holder) error {
	if longlist.Decode(data, v, func(rest []byte) bool { return json.Unmarshal(rest, v) == nil }) {
		return nil
	}
	return json.Unmarshal(data, v)
}

// LongList implements longlist.Holder. c may be nil.
func (c *StreamConfig) LongList() (name string, list *[]string) {
	if c != nil {
		list = &c.Subjects
	}
	return "subjects", list
}

// LongList implements longlist.Holder.
func (c *ConsumerConfig) LongList() (name string, list *[]string) {
	return "filter_subjects", &c.FilterSubjects
}

// AppendJSON appends the JSON of v, which must be an API type: encoding those cannot fail. Map keys are sorted, so equal values produce
// equal bytes, with every version of Go. The times of configurations are written as they were declared; see Spelled.
func AppendJSON(dst []byte, v any) []byte {
	encoded, err := marshal(Spelled(v))
	assert.True(err == nil, "values of the API have a JSON form")
	return append(dst, encoded...)
}

// AppendJSON appends the canonical JSON of c.
func (c *StreamConfig) AppendJSON(dst []byte) []byte { return AppendJSON(dst, c) }

// AppendJSON appends the canonical JSON of c.
func (c *ConsumerConfig) AppendJSON(dst []byte) []byte { return AppendJSON(dst, c) }

// ParseStreamConfig parses the output of StreamConfig.AppendJSON. The input comes from the log or a checkpoint, so an error indicates
// corruption.
func ParseStreamConfig(data []byte) (*StreamConfig, error) {
	config := new(StreamConfig)
	if err := Unmarshal(data, config); err != nil {
		return nil, fmt.Errorf("stream configuration of %d bytes: %w", len(data), err)
	}
	if slices.Contains(config.Sources, nil) {
		return nil, errors.New("stream configuration has a null source")
	}
	config.KeepSpelling(data)
	return config, nil
}

// ParseConsumerConfig is like ParseStreamConfig for a consumer.
func ParseConsumerConfig(data []byte) (*ConsumerConfig, error) {
	config := new(ConsumerConfig)
	if err := Unmarshal(data, config); err != nil {
		return nil, fmt.Errorf("consumer configuration of %d bytes: %w", len(data), err)
	}
	config.KeepSpelling(data)
	return config, nil
}
