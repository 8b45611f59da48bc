package jetstream

import (
	"weir/model/jsapi"
	"weir/node/internal/limits"
	"weir/node/jetstream/internal/api"
	"weir/spec/ident"
)

// FillStreamInfo adds what only a stream's leader knows: the progress of its mirror and its sources.
func (s *Service) FillStreamInfo(stream ident.Group, info *jsapi.StreamInfo) {
	info.Mirror = s.copies.mirrors.Info(stream)
	info.Sources = s.copies.mirrors.Sources(stream)
}

// FillConsumerInfo adds what a consumer's state lacks: its pause at the info's timestamp, and its waiting, bound and pinned clients, which
// only the stream's leader knows.
func (s *Service) FillConsumerInfo(stream ident.Group, consumer uint64, info *jsapi.ConsumerInfo) {
	api.FillPause(info)
	info.NumWaiting, info.PushBound = s.deliveries.dispatcher.Activity(stream, consumer)
	info.PriorityGroups = info.Config.GroupStates(s.deliveries.pin(stream, consumer))
}

// WaitingPullBytes estimates the memory of the pull requests that wait here for the consumers of a stream.
func (s *Service) WaitingPullBytes(stream ident.Group) int64 {
	return s.deliveries.dispatcher.WaitingBytes(stream)
}

// APIStats counts the API requests of an account; "" stands for all accounts.
func (s *Service) APIStats(account string) jsapi.APIStats {
	if account == "" {
		return s.api.Total()
	}
	return s.api.Stats(account)
}

// WaitingForLeaders returns the number of publishes and requests that wait to be forwarded.
func (s *Service) WaitingForLeaders() int { return s.forwarder.Relay.Waiting() }

// WaitingBytes returns the size of those messages.
func (s *Service) WaitingBytes() int { return s.forwarder.Bytes() }

// MirrorDiverged reports whether a mirror that is led here has stopped because its origin was recreated.
func (s *Service) MirrorDiverged(stream ident.Group) bool { return s.copies.mirrors.Diverged(stream) }

// RefusedCreations returns the latest requests for streams and consumers that a limit has refused.
func (s *Service) RefusedCreations() limits.Episode { return s.api.RefusedCreations }
