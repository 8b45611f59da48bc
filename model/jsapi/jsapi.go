// Package jsapi defines the JetStream API and its JSON encoding: configurations, infos, limits, errors, requests and responses, pull
// requests with their status lines, and acknowledgements. Advisories are in the subpackage advisory.
//
// Field names and order, defaults, error codes and error texts are those of nats-server 2.15.4 (API level 5). Equal values encode to equal
// bytes. The package is stateless; checks that involve other streams or consumers are made by the state machines.
package jsapi

const (
	// Version is the server version reported to clients. It is that of the nats-server release whose protocol is implemented.
	Version = "2.15.4"
	// APILevel is the level of the JetStream API that is served (ADR-44).
	APILevel = 5
)

const (
	// NameBytesMax bounds the names of streams and consumers.
	NameBytesMax = 255
	// DescriptionBytesMax bounds the descriptions of streams and consumers.
	DescriptionBytesMax = 4096
	// MetadataBytesMax bounds the sum of key and value bytes of a metadata map.
	MetadataBytesMax = 128 * 1024
	// NamesPageMax is the number of names in one page of a names response.
	NamesPageMax = 1024
	// ListPageMax is the number of infos in one page of a list response.
	ListPageMax = 256
	// SubjectsPageMax is the number of subjects in one page of a stream info response.
	SubjectsPageMax = 100_000
	// ReplicasMax is the largest number of replicas of a stream.
	ReplicasMax = 5
	// MultiLastSubjectsMax is the number of subjects that one multi_last direct get may match.
	MultiLastSubjectsMax = 1024
	// ConsumersDefaultMax bounds the consumers of a stream when neither stream nor account set a limit.
	ConsumersDefaultMax = 1000
)
