package jetstream

import (
	"weir/node/jetstream/internal/backup"
	"weir/node/jetstream/internal/delivery"
	"weir/node/jetstream/internal/mirror"
)

// The bounds of the private parts, for the simulator and for tests of a whole server. Each is explained where it is defined.
const (
	BackupSessionsMax         = backup.SessionsMax
	WaitingDefaultMax         = delivery.WaitingDefaultMax
	DeliverBatchMax           = delivery.DeliverBatchMax
	DeliveryFetchesMax        = delivery.FetchesMax
	DeliveryOutgoingMax       = delivery.OutgoingMax
	DeliveryUncheckedBytesMax = delivery.UncheckedBytesMax
	MirrorBytesMax            = mirror.BytesMax
	MirrorCountMax            = mirror.CountMax
	MirrorReadsMax            = mirror.ReadsMax
)
