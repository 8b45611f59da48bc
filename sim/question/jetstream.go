package question

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"

	"weir/model/jsapi"
)

// The options that JetStream has, of which a question supports only some.
var (
	streamOptions   = jsonKeys(reflect.TypeFor[jsapi.StreamConfig]())
	consumerOptions = jsonKeys(reflect.TypeFor[jsapi.ConsumerConfig]())
)

func jsonKeys(config reflect.Type) (keys []string) {
	for field := range config.Fields() {
		if key, _, _ := strings.Cut(field.Tag.Get("json"), ","); key != "" {
			keys = append(keys, key)
		}
	}
	return keys
}

// StreamName returns the name under which the servers know the stream.
func (s *Stream) StreamName() string {
	if s.Bucket {
		return "KV_" + s.Name
	}
	return s.Name
}

func (s *Stream) prefix() string {
	if s.Bucket {
		return "$KV." + s.Name
	}
	return s.Name
}

// Subject returns the subject of a key, counted from 0.
func (s *Stream) Subject(key int) string { return fmt.Sprintf("%s.k%d", s.prefix(), key+1) }

// Config returns the body of the request that creates the stream.
func (s *Stream) Config() []byte {
	return fmt.Appendf(nil, `{"name":%q,"subjects":[%q],"num_replicas":%d,"retention":%q,"discard":%q,"storage":%q,"persist_mode":%q,`+
		`"max_msgs":%d,"max_msgs_per_subject":%d,"max_bytes":%d,"max_age":%d,"duplicate_window":%d,`+
		`"allow_direct":true,"allow_rollup_hdrs":%t,"deny_delete":%t}`,
		s.StreamName(), s.prefix()+".>", s.Replicas, s.Retention, s.Discard, s.Storage, s.PersistMode,
		cmp.Or(s.MaxMsgs, -1), cmp.Or(s.MaxMsgsPerSubject, -1), cmp.Or(s.MaxBytes, -1), s.MaxAge, s.DuplicateWindow, s.Bucket, s.Bucket)
}

// ConsumerConfig returns the body of the request that creates the workers' consumer under a name.
func (c *Client) ConsumerConfig(name string) []byte {
	return fmt.Appendf(nil, `{"stream_name":%q,"config":{"durable_name":%q,"ack_policy":"explicit","ack_wait":%d,"max_deliver":%d,"max_ack_pending":%d}}`,
		c.Stream, name, c.AckWait, cmp.Or(c.MaxDeliver, -1), c.MaxAckPending)
}
