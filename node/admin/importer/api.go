package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"weir/model/archive/upload"
	"weir/model/jsapi"
)

// requestTimeout bounds the wait for an answer. The last one of a restore comes when the stream is whole.
const requestTimeout = 30 * time.Second

// api is the JetStream API of a server.
type api struct {
	nc *nats.Conn
	// prefix stands for "$JS.API", unless it is empty.
	prefix string
}

// call makes a request and decodes the answer into out. The error is that of the API, if it has one.
func (a api) call(ctx context.Context, subject string, request, out any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	answer, err := a.request(ctx, cmp.Or(a.prefix, "$JS.API")+"."+subject, body)
	if err != nil {
		return err
	}
	return upload.Decode(answer, out)
}

func (a api) request(ctx context.Context, subject string, body []byte) ([]byte, error) {
	limited, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	answer, err := a.nc.RequestWithContext(limited, subject, body)
	switch {
	case err == nil:
		return answer.Data, nil
	case errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil:
		return nil, a.withAdvice(fmt.Errorf("%s got no answer within %v", subject, requestTimeout))
	case errors.Is(err, nats.ErrNoResponders) && a.prefix != "":
		return nil, a.withAdvice(fmt.Errorf("%s: %w", subject, err))
	}
	return nil, err
}

// withAdvice adds to the error of an unanswered request what the user can do about it.
func (a api) withAdvice(err error) error {
	if a.prefix == "" {
		return fmt.Errorf("%w; check the server with `weir health`, and that the user may publish to that subject and subscribe to its inbox", err)
	}
	// A link drops what its permissions forbid, and tells nobody.
	inbox := cmp.Or(a.nc.Opts.InboxPrefix, "_INBOX")
	return fmt.Errorf("%w; if that JetStream is beyond a leaf connection, the link must be up, and its permissions must let %s.> pass one way "+
		"and %s.> the other way; otherwise connect to one of its own servers", err, a.prefix, inbox)
}

// requester returns request for one context.
func (a api) requester(ctx context.Context) upload.Requester {
	return func(subject string, body []byte) ([]byte, error) { return a.request(ctx, subject, body) }
}

// refused reports whether err is an error of the API with the code.
func refused(err error, code jsapi.Code) bool {
	r, ok := errors.AsType[*upload.Refusal](err)
	return ok && code.Is(r.Cause)
}

// streamInfo is the info of a stream, with the configuration also as the server wrote it.
type streamInfo struct {
	jsapi.StreamInfo
	rawConfig map[string]json.RawMessage
}

// UnmarshalJSON implements json.Unmarshaler.
func (info *streamInfo) UnmarshalJSON(data []byte) error {
	var raw struct {
		Config map[string]json.RawMessage `json:"config"`
	}
	err := errors.Join(json.Unmarshal(data, &info.StreamInfo), json.Unmarshal(data, &raw))
	info.rawConfig = raw.Config
	return err
}

func (a api) info(ctx context.Context, stream string) (*streamInfo, error) {
	info := &streamInfo{}
	if err := a.call(ctx, "STREAM.INFO."+stream, struct{}{}, info); err != nil {
		return nil, err
	}
	return info, nil
}

// positions returns how far the stream has copied each source, by index name. Sources that the info does not tell apart are left out.
func (info *streamInfo) positions() map[string]*jsapi.StreamSourceInfo {
	// The info does not name the consumer of a source.
	reported := map[string][]*jsapi.StreamSourceInfo{}
	for _, s := range info.Sources {
		source := jsapi.StreamSource{Name: s.Name, FilterSubject: s.FilterSubject, SubjectTransforms: s.SubjectTransforms, External: s.External}
		reported[source.IndexName()] = append(reported[source.IndexName()], s)
	}
	positions := map[string]*jsapi.StreamSourceInfo{}
	for _, source := range info.Config.Sources {
		plain := *source
		plain.Consumer = nil
		if alike := reported[plain.IndexName()]; len(alike) == 1 {
			positions[source.IndexName()] = alike[0]
		}
	}
	return positions
}

// consumerInfo is the info of a consumer whose times keep the offsets that the server wrote. An import from a server that sends no archives
// takes the configuration from here.
type consumerInfo struct{ jsapi.ConsumerInfo }

// UnmarshalJSON implements json.Unmarshaler.
func (info *consumerInfo) UnmarshalJSON(data []byte) error {
	if err := json.Unmarshal(data, &info.ConsumerInfo); err != nil {
		return err
	}
	if info.Config != nil {
		info.Config.KeepSpelling(data)
	}
	return nil
}

// page is one answer to STREAM.LIST or CONSUMER.LIST.
type page struct {
	Total     int            `json:"total"`
	Streams   []*streamInfo  `json:"streams"`
	Consumers []consumerInfo `json:"consumers"`
	Missing   []string       `json:"missing"`
}

// list calls take with each page of a list.
func (a api) list(ctx context.Context, subject string, take func(*page)) error {
	for offset := 0; ; {
		var p page
		if err := a.call(ctx, subject, map[string]int{"offset": offset}, &p); err != nil {
			return err
		}
		if len(p.Missing) > 0 {
			return fmt.Errorf("the server can not read %v now", p.Missing)
		}
		take(&p)
		count := len(p.Streams) + len(p.Consumers)
		offset += count
		if offset >= p.Total || count == 0 {
			return nil
		}
	}
}

// isCopied reports whether a consumer moves with its stream. Mirrors and sources create their direct ones anew.
func isCopied(name string, config *jsapi.ConsumerConfig) bool {
	ofImport := config.Durable == "" && strings.HasPrefix(name, pullerPrefix)
	return !config.Direct && !ofImport
}

// consumers returns those of a stream that are copied, by name.
func (a api) consumers(ctx context.Context, stream string) (map[string]*jsapi.ConsumerInfo, error) {
	all := map[string]*jsapi.ConsumerInfo{}
	return all, a.list(ctx, "CONSUMER.LIST."+stream, func(p *page) {
		for _, c := range p.Consumers {
			if c.Config != nil && isCopied(c.Name, c.Config) {
				all[c.Name] = &c.ConsumerInfo
			}
		}
	})
}
