package event

import (
	"weir/disk/msgstore"
	"weir/model/archive"
)

// Packing holds the arguments of a Pack operation, which writes one piece of an archive.
type Packing struct {
	// Pin protects the message blocks from removal; 0 for a memory stream.
	Pin PinID
	// First and Last mark the first and the last piece of the archive.
	First, Last bool
	// State is set in the first piece. It and Consumers precede the messages.
	State     *archive.State
	Consumers []archive.Consumer
	// Locs locate the messages of a file stream; Messages holds those of a memory stream.
	Locs     []msgstore.Loc
	Messages []msgstore.Msg
	// Now is the time of the archive in unix nanoseconds.
	Now int64
}

// Unpacking holds the arguments of an Unpack operation, which reads one piece of an archive. Storage owns it until the completion.
type Unpacking struct {
	// Reader reads the archive.
	Reader *archive.Reader
	// Batch is the result. It is valid until the next Unpack with the same reader.
	Batch archive.Batch
	// Upload is set for a backup of nats-server before 2.15. Storage then feeds Reader.
	Upload *Upload
}

// Upload is a step in reading a backup that storage has to keep in a file until it is complete.
type Upload struct {
	// ID tells it from the other backups since the start.
	ID uint64
	// Data is appended to the file. Without Data the backup is complete, and is read as long as Batch.More is set.
	Data []byte
	// Discard removes the file instead, if there is one.
	Discard bool
	// Now is the time in Unix nanoseconds.
	Now int64
	// Warnings is a result: damage by which no message is known to be lost.
	Warnings []error
}
