package command

import "fmt"

// kindNames are the names in logs and errors.
var kindNames = map[Kind]string{
	Publish: "publish", PutConsumer: "put consumer", DeleteConsumer: "delete consumer", Deliver: "deliver", Ack: "ack",
	Nak: "nak", Progress: "progress", Term: "term", Release: "release", Tick: "tick", Purge: "purge",
	DeleteMsg: "delete message", PutStream: "put stream", Reset: "reset consumer", Follow: "follow origin", Copy: "copy message",
	Fire: "fire schedule", DeadLetter: "store dead letter", FollowSource: "follow source", CopySource: "copy message of source",
	AckCopied: "acknowledge copied messages", PublishBatch: "publish batch", PublishFast: "publish in fast batch",
	CreateStream: "create stream", UpdateStream: "update stream", DeleteStream: "delete stream",
	RegisterServer: "register server", RemoveServer: "remove server", Converge: "settle placement", PlaceStream: "place stream",
	FormCatalog: "form catalog", EndRestore: "end restore", RestoreConsumer: "restore consumer", TickToFailure: "tick to failure",
	PutLineage: "put lineage", ConfirmDeparture: "confirm departure", EraseRemoved: "erase removed messages",
	RaiseVersion: "raise version", BeginEpoch: "begin epoch", Redistribute: "redistribute replicas", MQTT: "mqtt", MQTTControl: "control mqtt",
	SetClockBack: "set clock back", SeekConsumer: "seek consumer", Sent: "sent", Expedite: "expedite", Forwarded: "forwarded",
	SetOutlets: "set outlets", RetryDeadLetter: "retry dead letter", RestoreInputs: "restore inputs",
	SkipSequences: "skip sequences", RestoreFinished: "restore finished jobs",
}

// String implements fmt.Stringer.
func (k Kind) String() string {
	if name, ok := kindNames[k]; ok {
		return name
	}
	return fmt.Sprintf("command %d", uint8(k))
}
