package command

import (
	"encoding/binary"
	"fmt"
	"time"

	"weir/model/fields"
	"weir/model/rules"
	"weir/spec/ident"
)

// Args are the arguments of an infrequent kind of command. The fields are encoded in the order of their declaration.
type Args interface {
	// Command returns the command with these arguments.
	Command() Command
	append(dst []byte) []byte
}

// Action says how PutConsumer treats an existing or missing consumer. The values are part of the log format.
type Action uint8

// The actions.
const (
	Upsert     Action = 0 // create or update
	CreateOnly Action = 1 // reject an existing consumer with another configuration
	UpdateOnly Action = 2 // reject a missing consumer
	Pause      Action = 3 // change only pause_until of an existing consumer
	Refilter   Action = 4 // like Upsert, but a sourcing consumer with other filters is replaced by a new one
)

var actionNames = [...]string{Upsert: "upsert", CreateOnly: "create", UpdateOnly: "update", Pause: "pause", Refilter: "refilter"}

// String implements fmt.Stringer.
func (a Action) String() string {
	if int(a) < len(actionNames) {
		return actionNames[a]
	}
	return fmt.Sprintf("Action(%d)", uint8(a))
}

// PutConsumerArgs are the arguments of PutConsumer.
type PutConsumerArgs struct {
	Action Action
	Name   string
	// Config is the normalized configuration in canonical JSON.
	Config []byte
	// AccountMax is the account's limit on consumers per stream, or 0.
	AccountMax uint64
	// Gradual makes an update leave the messages that it would give up, because they have reached max_deliver, to the following Ticks.
	Gradual bool
	// Tier, unless it is 0, makes AccountMax count only the consumers with so many replicas.
	Tier uint64
	// Keeps makes the command fail unless Config has the consumer's present values for the weir.* keys that the request has not named.
	// Kept lists the keys that the proposer has added to Config for that. Both need rules.UpdatesKeepExtensions.
	Keeps bool
	Kept  []string
}

// Command implements Args.
func (a PutConsumerArgs) Command() Command { return Command{Kind: PutConsumer, Args: a} }

func (a PutConsumerArgs) append(b []byte) []byte {
	b = append(b, byte(a.Action))
	b = fields.AppendText(b, a.Name)
	b = fields.AppendBytes(b, a.Config)
	switch {
	case a.Keeps:
		b = fields.AppendBool(binary.AppendUvarint(b, a.AccountMax), a.Gradual)
		b = appendUvarints(b, a.Tier, uint64(len(a.Kept)))
		for _, key := range a.Kept {
			b = fields.AppendText(b, key)
		}
		return b
	case a.Gradual:
		return appendOptional(appendUvarints(b, a.AccountMax, 1), a.Tier)
	case a.Tier != 0:
		return appendUvarints(b, a.AccountMax, 0, a.Tier)
	}
	return appendOptional(b, a.AccountMax)
}

func readPutConsumer(r *fields.Reader) PutConsumerArgs {
	a := PutConsumerArgs{
		Action: Action(r.Byte()), Name: string(r.Bytes()), Config: r.Bytes(), AccountMax: readOptional(r), Gradual: readOptional(r) != 0,
		Tier: readOptional(r),
	}
	a.Keeps = r.Len() > 0
	if a.Keeps {
		for range r.Count() {
			a.Kept = append(a.Kept, string(r.Bytes()))
		}
	}
	return a
}

// DeleteConsumerArgs are the arguments of DeleteConsumer.
type DeleteConsumerArgs struct {
	Name string
	// ID must match the consumer unless it is 0. It protects a newer consumer with the same name.
	ID uint64
}

// Command implements Args.
func (a DeleteConsumerArgs) Command() Command { return Command{Kind: DeleteConsumer, Args: a} }

func (a DeleteConsumerArgs) append(b []byte) []byte {
	b = fields.AppendText(b, a.Name)
	return binary.AppendUvarint(b, a.ID)
}

// RestoreConsumerArgs are the arguments of RestoreConsumer.
type RestoreConsumerArgs struct {
	Name string
	// Config is the normalized configuration in canonical JSON.
	Config []byte
	// Progress is the delivery state, for consumer.ParseProgress.
	Progress []byte
}

// Command implements Args.
func (a RestoreConsumerArgs) Command() Command { return Command{Kind: RestoreConsumer, Args: a} }

func (a RestoreConsumerArgs) append(b []byte) []byte {
	b = fields.AppendText(b, a.Name)
	b = fields.AppendBytes(b, a.Config)
	return append(b, a.Progress...)
}

// SkipSequencesArgs are the arguments of SkipSequences.
type SkipSequencesArgs struct {
	// Floor is the lowest sequence that a new message may get. It replaces an earlier floor.
	Floor uint64
}

// Command implements Args.
func (a SkipSequencesArgs) Command() Command { return Command{Kind: SkipSequences, Args: a} }

func (a SkipSequencesArgs) append(b []byte) []byte { return binary.AppendUvarint(b, a.Floor) }

// RestoreFinishedArgs are the arguments of RestoreFinished.
type RestoreFinishedArgs struct {
	// Jobs is an encoded seqset.Set.
	Jobs []byte
}

// Command implements Args.
func (a RestoreFinishedArgs) Command() Command { return Command{Kind: RestoreFinished, Args: a} }

func (a RestoreFinishedArgs) append(b []byte) []byte { return fields.AppendBytes(b, a.Jobs) }

// RestoreInputsArgs are the arguments of RestoreInputs.
type RestoreInputsArgs struct {
	// Record is one of the records in archive.State.Once.
	Record []byte
}

// Command implements Args.
func (a RestoreInputsArgs) Command() Command { return Command{Kind: RestoreInputs, Args: a} }

func (a RestoreInputsArgs) append(b []byte) []byte { return fields.AppendBytes(b, a.Record) }

// SeekConsumerArgs are the arguments of SeekConsumer.
type SeekConsumerArgs struct {
	Name string
	// Created is when the leader created the consumer, in Unix nanoseconds.
	Created int64
	// Idle is set if the consumer had nothing left to send. Final is set if all further deliveries go through the log.
	Idle, Final bool
	// KeepsSelection is set if Progress leaves out the initial values of last_per_subject, which the consumer then keeps. It needs
	// rules.SeekKeepsSelection.
	KeepsSelection bool
	// Progress is the position, for consumer.ParseProgress.
	Progress []byte
}

// Command implements Args.
func (a SeekConsumerArgs) Command() Command { return Command{Kind: SeekConsumer, Args: a} }

func (a SeekConsumerArgs) append(b []byte) []byte {
	b = binary.AppendVarint(fields.AppendText(b, a.Name), a.Created)
	b = fields.AppendBool(fields.AppendBool(b, a.Idle), a.Final)
	if a.KeepsSelection {
		b[len(b)-1] |= seekKeepsSelection
	}
	return append(b, a.Progress...)
}

// The flags in the byte of a SeekConsumer that precedes its Progress.
const (
	seekFinal = 1 << iota
	seekKeepsSelection
)

func readSeekConsumer(r *fields.Reader) SeekConsumerArgs {
	a := SeekConsumerArgs{Name: string(r.Bytes()), Created: r.Varint(), Idle: r.Bool()}
	flags := r.Byte()
	a.Final, a.KeepsSelection = flags&seekFinal != 0, flags&seekKeepsSelection != 0
	a.Progress = r.Rest()
	return a
}

// PurgeArgs are the arguments of Purge.
type PurgeArgs struct {
	// Filter selects the messages by subject. Empty selects all.
	Filter string
	// Below restricts the purge to lower sequences, unless it is 0.
	Below uint64
	// Keep is the number of newest selected messages that remain.
	Keep uint64
}

// Command implements Args.
func (a PurgeArgs) Command() Command { return Command{Kind: Purge, Args: a} }

func (a PurgeArgs) append(b []byte) []byte {
	b = fields.AppendText(b, a.Filter)
	b = binary.AppendUvarint(b, a.Below)
	return binary.AppendUvarint(b, a.Keep)
}

// DeleteMsgArgs are the arguments of DeleteMsg.
type DeleteMsgArgs struct {
	Seq uint64
	// NoErase lets the bytes stay on disk until their block is rewritten.
	NoErase bool
}

// Command implements Args.
func (a DeleteMsgArgs) Command() Command { return Command{Kind: DeleteMsg, Args: a} }

func (a DeleteMsgArgs) append(b []byte) []byte {
	b = binary.AppendUvarint(b, a.Seq)
	return fields.AppendBool(b, a.NoErase)
}

// PutStreamArgs are the arguments of PutStream.
type PutStreamArgs struct {
	// Config is the normalized configuration in canonical JSON.
	Config []byte
	// Version is its version in the catalog.
	Version uint64
}

// Command implements Args.
func (a PutStreamArgs) Command() Command { return Command{Kind: PutStream, Args: a} }

func (a PutStreamArgs) append(b []byte) []byte {
	b = fields.AppendBytes(b, a.Config)
	return binary.AppendUvarint(b, a.Version)
}

// FollowArgs are the arguments of Follow.
type FollowArgs struct {
	// Incarnation identifies the origin to copy.
	Incarnation uint64
	// Previous is the incarnation copied so far, or 0.
	Previous uint64
	// After is the sequence after which copying starts.
	After uint64
	// Continues says that the origin has the history of Previous, so the mirror keeps its messages. It needs rules.CopiesOutliveRestore.
	Continues bool
}

// Command implements Args.
func (a FollowArgs) Command() Command { return Command{Kind: Follow, Args: a} }

func (a FollowArgs) append(b []byte) []byte {
	b = binary.AppendUvarint(b, a.Incarnation)
	b = binary.AppendUvarint(b, a.Previous)
	b = binary.AppendUvarint(b, a.After)
	if a.Continues {
		b = appendOptional(b, 1)
	}
	return b
}

// FollowSourceArgs are the arguments of FollowSource.
type FollowSourceArgs struct {
	// Source is the index name of the source. The other fields are those of FollowArgs. During a restore only After, Time and
	// History are used.
	Source      string
	Incarnation uint64
	Previous    uint64
	After       uint64
	// Time is when the source stored the last message that the archive has copied, or 0. It needs rules.RestoreChecksOrigins.
	Time int64
	// Shared is the sequence up to which the incarnation may have messages of earlier ones. History is what an archive records of the
	// messages that the source has taken. Both need rules.SourcesKeepHistory.
	Shared  uint64
	History string
}

// Command implements Args.
func (a FollowSourceArgs) Command() Command { return Command{Kind: FollowSource, Args: a} }

func (a FollowSourceArgs) append(b []byte) []byte {
	b = fields.AppendText(b, a.Source)
	b = binary.AppendUvarint(b, a.Incarnation)
	b = binary.AppendUvarint(b, a.Previous)
	if a.Shared == 0 && a.History == "" {
		return appendOptional(binary.AppendUvarint(b, a.After), uint64(a.Time))
	}
	return fields.AppendText(appendUvarints(b, a.After, uint64(a.Time), a.Shared), a.History)
}

// PutLineageArgs are the arguments of PutLineage.
type PutLineageArgs struct {
	// Archived is set for the lineage of the archive that is being restored.
	Archived bool
	// Otherwise it is that of an origin: Source is the index name, or "" for a mirror, and Incarnation the one that is being copied.
	Source      string
	Incarnation uint64
	Lineage     string
}

// Command implements Args.
func (a PutLineageArgs) Command() Command { return Command{Kind: PutLineage, Args: a} }

func (a PutLineageArgs) append(b []byte) []byte {
	b = fields.AppendText(fields.AppendBool(b, a.Archived), a.Source)
	return fields.AppendText(binary.AppendUvarint(b, a.Incarnation), a.Lineage)
}

// ConfirmDepartureArgs are the arguments of ConfirmDeparture.
type ConfirmDepartureArgs struct {
	// API is the prefix of the origin's API, and Stream its name.
	API, Stream string
	// Version is that of the last configuration of which the origin has been told.
	Version uint64
}

// Command implements Args.
func (a ConfirmDepartureArgs) Command() Command { return Command{Kind: ConfirmDeparture, Args: a} }

func (a ConfirmDepartureArgs) append(b []byte) []byte {
	return binary.AppendUvarint(fields.AppendText(fields.AppendText(b, a.API), a.Stream), a.Version)
}

// CreateStreamArgs are the arguments of CreateStream.
type CreateStreamArgs struct {
	Account string
	Name    string
	// Proposal holds the configuration, the limits and the proposer's view of the cluster, encoded by package meta.
	Proposal []byte
}

// Command implements Args.
func (a CreateStreamArgs) Command() Command { return Command{Kind: CreateStream, Args: a} }

func (a CreateStreamArgs) append(b []byte) []byte {
	b = fields.AppendText(b, a.Account)
	b = fields.AppendText(b, a.Name)
	return fields.AppendBytes(b, a.Proposal)
}

// UpdateStreamArgs are the arguments of UpdateStream.
type UpdateStreamArgs struct {
	Account string
	Name    string
	// Proposal holds the configuration, the limits and the proposer's view of the cluster, encoded by package meta.
	Proposal []byte
}

// Command implements Args.
func (a UpdateStreamArgs) Command() Command { return Command{Kind: UpdateStream, Args: a} }

func (a UpdateStreamArgs) append(b []byte) []byte {
	b = fields.AppendText(b, a.Account)
	b = fields.AppendText(b, a.Name)
	return fields.AppendBytes(b, a.Proposal)
}

// PlaceStreamArgs are the arguments of PlaceStream.
type PlaceStreamArgs struct {
	Account string
	Name    string
	// Proposal holds the replica or its server and the proposer's view of the cluster, encoded by package meta.
	Proposal []byte
}

// Command implements Args.
func (a PlaceStreamArgs) Command() Command { return Command{Kind: PlaceStream, Args: a} }

func (a PlaceStreamArgs) append(b []byte) []byte {
	b = fields.AppendText(b, a.Account)
	b = fields.AppendText(b, a.Name)
	return fields.AppendBytes(b, a.Proposal)
}

// DeleteStreamArgs are the arguments of DeleteStream.
type DeleteStreamArgs struct {
	Account string
	Name    string
	// Group must match the stream unless it is 0. It protects a newer stream with the same name.
	Group ident.Group
}

// Command implements Args.
func (a DeleteStreamArgs) Command() Command { return Command{Kind: DeleteStream, Args: a} }

func (a DeleteStreamArgs) append(b []byte) []byte {
	b = fields.AppendText(b, a.Account)
	b = fields.AppendText(b, a.Name)
	return binary.AppendUvarint(b, uint64(a.Group))
}

// RegisterServerArgs are the arguments of RegisterServer.
type RegisterServerArgs struct {
	// Registration holds the server and the proposer's view of the cluster, encoded by package meta.
	Registration []byte
}

// Command implements Args.
func (a RegisterServerArgs) Command() Command { return Command{Kind: RegisterServer, Args: a} }

func (a RegisterServerArgs) append(b []byte) []byte {
	return fields.AppendBytes(b, a.Registration)
}

// RemoveServerArgs are the arguments of RemoveServer.
type RemoveServerArgs struct {
	Server ident.Server
	// Proposal holds the proposer's view of the cluster, encoded by package meta.
	Proposal []byte
}

// Command implements Args.
func (a RemoveServerArgs) Command() Command { return Command{Kind: RemoveServer, Args: a} }

func (a RemoveServerArgs) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(a.Server))
	return fields.AppendBytes(b, a.Proposal)
}

// RedistributeArgs are the arguments of Redistribute.
type RedistributeArgs struct {
	// Proposal says what to do, encoded by package meta.
	Proposal []byte
}

// Command implements Args.
func (a RedistributeArgs) Command() Command { return Command{Kind: Redistribute, Args: a} }

func (a RedistributeArgs) append(b []byte) []byte { return fields.AppendBytes(b, a.Proposal) }

// ConvergeArgs are the arguments of Converge.
type ConvergeArgs struct {
	Group ident.Group
	// Placement is the version of the membership that was reached.
	Placement uint64
	// View is the proposer's view of the cluster, encoded by package meta. Older logs have none.
	View []byte
}

// Command implements Args.
func (a ConvergeArgs) Command() Command { return Command{Kind: Converge, Args: a} }

func (a ConvergeArgs) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(a.Group))
	b = binary.AppendUvarint(b, a.Placement)
	return append(b, a.View...)
}

// EndRestoreArgs are the arguments of EndRestore.
type EndRestoreArgs struct {
	Group ident.Group
	// Complete is set if the stream becomes visible. Otherwise it is deleted.
	Complete bool
}

// Command implements Args.
func (a EndRestoreArgs) Command() Command { return Command{Kind: EndRestore, Args: a} }

func (a EndRestoreArgs) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(a.Group))
	return fields.AppendBool(b, a.Complete)
}

// MQTTControlArgs are the arguments of MQTTControl.
type MQTTControlArgs struct {
	// Control is encoded by package mqtt.
	Control []byte
}

// Command implements Args.
func (a MQTTControlArgs) Command() Command { return Command{Kind: MQTTControl, Args: a} }

func (a MQTTControlArgs) append(b []byte) []byte { return fields.AppendBytes(b, a.Control) }

// SetClockBackArgs are the arguments of SetClockBack.
type SetClockBackArgs struct {
	// By is how far the time was ahead.
	By time.Duration
}

// Command implements Args.
func (a SetClockBackArgs) Command() Command { return Command{Kind: SetClockBack, Args: a} }

func (a SetClockBackArgs) append(b []byte) []byte { return binary.AppendUvarint(b, uint64(a.By)) }

// RaiseVersionArgs are the arguments of RaiseVersion. The command never lowers the version, so it may be repeated.
type RaiseVersionArgs struct {
	// To is in force from the next command on.
	To rules.Version
}

// Command implements Args.
func (a RaiseVersionArgs) Command() Command { return Command{Kind: RaiseVersion, Args: a} }

func (a RaiseVersionArgs) append(b []byte) []byte { return append(b, byte(a.To)) }

// readArgs decodes the arguments of a kind. It fails r if the kind is unknown.
func readArgs(kind Kind, r *fields.Reader) Args {
	switch kind {
	case PutConsumer:
		return readPutConsumer(r)
	case DeleteConsumer:
		return DeleteConsumerArgs{Name: string(r.Bytes()), ID: r.Uvarint()}
	case SeekConsumer:
		return readSeekConsumer(r)
	case RestoreConsumer:
		return RestoreConsumerArgs{Name: string(r.Bytes()), Config: r.Bytes(), Progress: r.Rest()}
	case RestoreInputs:
		return RestoreInputsArgs{Record: r.Bytes()}
	case RestoreFinished:
		return RestoreFinishedArgs{Jobs: r.Bytes()}
	case SkipSequences:
		return SkipSequencesArgs{Floor: r.Uvarint()}
	case Purge:
		return PurgeArgs{Filter: string(r.Bytes()), Below: r.Uvarint(), Keep: r.Uvarint()}
	case DeleteMsg:
		return DeleteMsgArgs{Seq: r.Uvarint(), NoErase: r.Bool()}
	case PutStream:
		return PutStreamArgs{Config: r.Bytes(), Version: r.Uvarint()}
	case Follow:
		return FollowArgs{Incarnation: r.Uvarint(), Previous: r.Uvarint(), After: r.Uvarint(), Continues: readOptional(r) != 0}
	case FollowSource:
		return FollowSourceArgs{
			Source: string(r.Bytes()), Incarnation: r.Uvarint(), Previous: r.Uvarint(), After: r.Uvarint(), Time: int64(readOptional(r)),
			Shared: readOptional(r), History: string(r.Take(readOptional(r))),
		}
	case PutLineage:
		return PutLineageArgs{Archived: r.Bool(), Source: string(r.Bytes()), Incarnation: r.Uvarint(), Lineage: string(r.Bytes())}
	case ConfirmDeparture:
		return ConfirmDepartureArgs{API: string(r.Bytes()), Stream: string(r.Bytes()), Version: r.Uvarint()}
	case CreateStream:
		return CreateStreamArgs{Account: string(r.Bytes()), Name: string(r.Bytes()), Proposal: r.Bytes()}
	case UpdateStream:
		return UpdateStreamArgs{Account: string(r.Bytes()), Name: string(r.Bytes()), Proposal: r.Bytes()}
	case PlaceStream:
		return PlaceStreamArgs{Account: string(r.Bytes()), Name: string(r.Bytes()), Proposal: r.Bytes()}
	case DeleteStream:
		return DeleteStreamArgs{Account: string(r.Bytes()), Name: string(r.Bytes()), Group: ident.Group(r.Uvarint())}
	case RegisterServer:
		return RegisterServerArgs{Registration: r.Bytes()}
	case RemoveServer:
		return RemoveServerArgs{Server: ident.Server(r.Uvarint()), Proposal: r.Bytes()}
	case Redistribute:
		return RedistributeArgs{Proposal: r.Bytes()}
	case Converge:
		return ConvergeArgs{Group: ident.Group(r.Uvarint()), Placement: r.Uvarint(), View: r.Rest()}
	case EndRestore:
		return EndRestoreArgs{Group: ident.Group(r.Uvarint()), Complete: r.Bool()}
	case MQTTControl:
		return MQTTControlArgs{Control: r.Bytes()}
	case SetClockBack:
		return SetClockBackArgs{By: time.Duration(r.Uvarint())}
	case RaiseVersion:
		return RaiseVersionArgs{To: rules.Version(r.Byte())}
	}
	r.Fail()
	return nil
}

// ArgsSize returns the encoded size of c.Args, or 0 if there are none.
func (c *Command) ArgsSize() int {
	if c.Args == nil {
		return 0
	}
	return len(c.Args.append(nil))
}

// LargeConfigBytes is the size from which a configuration is decoded and indexed in slices, before its command is applied.
const LargeConfigBytes = 8 << 10

// HasLargeConfig reports whether the command holds such a configuration. It should then be the first of its entry, because only that one
// is prepared.
func (c *Command) HasLargeConfig() bool {
	var config []byte
	switch args := c.Args.(type) {
	case PutConsumerArgs:
		config = args.Config
	case PutStreamArgs:
		config = args.Config
	case CreateStreamArgs:
		config = args.Proposal
	case UpdateStreamArgs:
		config = args.Proposal
	}
	return len(config) >= LargeConfigBytes
}

// BeginsWithLargeConfig reports whether the first command of a log entry has a large configuration.
func BeginsWithLargeConfig(entry []byte) bool {
	var c Command
	r, err := Read(entry)
	return err == nil && r.Next(&c) && c.HasLargeConfig()
}
