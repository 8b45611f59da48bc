package mqttwire

import (
	"fmt"
	"slices"
)

// Reason is a reason code of version 5. Those from 0x80 on are failures.
type Reason uint8

// The reason codes. Success also stands for a normal disconnection and for a granted QoS 0, so Reason(qos) grants a QoS.
const (
	Success                             Reason = 0x00
	GrantedQoS1                         Reason = 0x01
	GrantedQoS2                         Reason = 0x02
	DisconnectWithWill                  Reason = 0x04
	NoMatchingSubscribers               Reason = 0x10
	NoSubscriptionExisted               Reason = 0x11
	ContinueAuthentication              Reason = 0x18
	Reauthenticate                      Reason = 0x19
	UnspecifiedError                    Reason = 0x80
	MalformedPacket                     Reason = 0x81
	ProtocolError                       Reason = 0x82
	ImplementationSpecificError         Reason = 0x83
	UnsupportedProtocolVersion          Reason = 0x84
	ClientIdentifierNotValid            Reason = 0x85
	BadUserNameOrPassword               Reason = 0x86
	NotAuthorized                       Reason = 0x87
	ServerUnavailable                   Reason = 0x88
	ServerBusy                          Reason = 0x89
	Banned                              Reason = 0x8A
	ServerShuttingDown                  Reason = 0x8B
	BadAuthenticationMethod             Reason = 0x8C
	KeepAliveTimeout                    Reason = 0x8D
	SessionTakenOver                    Reason = 0x8E
	TopicFilterInvalid                  Reason = 0x8F
	TopicNameInvalid                    Reason = 0x90
	PacketIdentifierInUse               Reason = 0x91
	PacketIdentifierNotFound            Reason = 0x92
	ReceiveMaximumExceeded              Reason = 0x93
	TopicAliasInvalid                   Reason = 0x94
	PacketTooLarge                      Reason = 0x95
	MessageRateTooHigh                  Reason = 0x96
	QuotaExceeded                       Reason = 0x97
	AdministrativeAction                Reason = 0x98
	PayloadFormatInvalid                Reason = 0x99
	RetainNotSupported                  Reason = 0x9A
	QoSNotSupported                     Reason = 0x9B
	UseAnotherServer                    Reason = 0x9C
	ServerMoved                         Reason = 0x9D
	SharedSubscriptionsNotSupported     Reason = 0x9E
	ConnectionRateExceeded              Reason = 0x9F
	MaximumConnectTime                  Reason = 0xA0
	SubscriptionIdentifiersNotSupported Reason = 0xA1
	WildcardSubscriptionsNotSupported   Reason = 0xA2
)

// Failed reports whether the code is a failure.
func (r Reason) Failed() bool { return r >= UnspecifiedError }

// reasonsOf lists the codes that each type of packet may carry.
var reasonsOf = [AUTH + 1][]Reason{
	CONNACK: {Success, UnspecifiedError, MalformedPacket, ProtocolError, ImplementationSpecificError, UnsupportedProtocolVersion,
		ClientIdentifierNotValid, BadUserNameOrPassword, NotAuthorized, ServerUnavailable, ServerBusy, Banned, BadAuthenticationMethod,
		TopicNameInvalid, PacketTooLarge, QuotaExceeded, PayloadFormatInvalid, RetainNotSupported, QoSNotSupported, UseAnotherServer,
		ServerMoved, ConnectionRateExceeded},
	PUBACK:  publishReasons,
	PUBREC:  publishReasons,
	PUBREL:  {Success, PacketIdentifierNotFound},
	PUBCOMP: {Success, PacketIdentifierNotFound},
	SUBACK: {Success, GrantedQoS1, GrantedQoS2, UnspecifiedError, ImplementationSpecificError, NotAuthorized, TopicFilterInvalid,
		PacketIdentifierInUse, QuotaExceeded, SharedSubscriptionsNotSupported, SubscriptionIdentifiersNotSupported,
		WildcardSubscriptionsNotSupported},
	UNSUBACK: {Success, NoSubscriptionExisted, UnspecifiedError, ImplementationSpecificError, NotAuthorized, TopicFilterInvalid,
		PacketIdentifierInUse},
	DISCONNECT: {Success, DisconnectWithWill, UnspecifiedError, MalformedPacket, ProtocolError, ImplementationSpecificError, NotAuthorized,
		ServerBusy, ServerShuttingDown, BadAuthenticationMethod, KeepAliveTimeout, SessionTakenOver, TopicFilterInvalid, TopicNameInvalid,
		ReceiveMaximumExceeded, TopicAliasInvalid, PacketTooLarge, MessageRateTooHigh, QuotaExceeded, AdministrativeAction,
		PayloadFormatInvalid, RetainNotSupported, QoSNotSupported, UseAnotherServer, ServerMoved, SharedSubscriptionsNotSupported,
		ConnectionRateExceeded, MaximumConnectTime, SubscriptionIdentifiersNotSupported, WildcardSubscriptionsNotSupported},
	AUTH: {Success, ContinueAuthentication, Reauthenticate},
}

var publishReasons = []Reason{Success, NoMatchingSubscribers, UnspecifiedError, ImplementationSpecificError, NotAuthorized, TopicNameInvalid,
	PacketIdentifierInUse, QuotaExceeded, PayloadFormatInvalid}

// ValidIn reports whether version 5 allows the code in a packet of the type.
func (r Reason) ValidIn(t Type) bool { return slices.Contains(reasonsOf[t], r) }

// returnCodes are the meanings of the CONNACK return codes of 3.1.1, by their numbers.
var returnCodes = []Reason{Success, UnsupportedProtocolVersion, ClientIdentifierNotValid, ServerUnavailable, BadUserNameOrPassword, NotAuthorized}

// returnCode translates the reason of a CONNACK for 3.1.1, where every refusal without a code of its own is "server unavailable".
func (r Reason) returnCode() byte {
	if !slices.Contains(returnCodes, r) {
		r = ServerUnavailable
	}
	return byte(slices.Index(returnCodes, r))
}

// Failure is why a byte stream cannot be parsed any further. The connection must be closed.
type Failure struct {
	// Reason is the code with which version 5 reports the failure in CONNACK or DISCONNECT.
	Reason Reason
	// Version is that of the connection, or 0 if the failure came before the protocol level of CONNECT was accepted.
	Version Version
	// Type is the type of the packet at fault.
	Type Type
	// Text says what was wrong. It quotes nothing that the peer sent.
	Text string
}

// Error describes the failure for a log.
func (f *Failure) Error() string { return fmt.Sprintf("MQTT %v: %s (%v)", f.Type, f.Text, f.Reason) }

// AppendAnswer appends what a server tells the client before it closes the connection, which is often nothing: 3.1.1 answers only an
// unsupported protocol level. accepted says whether the client has been sent a CONNACK.
func (f *Failure) AppendAnswer(dst []byte, accepted bool) []byte {
	switch {
	case f.Reason == UnsupportedProtocolVersion:
		return Append(dst, V311, &Packet{Type: CONNACK, Reason: f.Reason})
	case f.Version != V5:
		return dst
	case accepted:
		return Append(dst, V5, &Packet{Type: DISCONNECT, Reason: f.Reason})
	case f.Reason.ValidIn(CONNACK):
		return Append(dst, V5, &Packet{Type: CONNACK, Reason: f.Reason})
	default:
		return Append(dst, V5, &Packet{Type: CONNACK, Reason: ProtocolError})
	}
}
