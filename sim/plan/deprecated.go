package plan

// Lives is the former name of TTLStream.
//
// Deprecated: use TTLStream.
type Lives = TTLStream

// Life is the former name of TTLMessage.
//
// Deprecated: use TTLMessage.
type Life = TTLMessage

// Solo is the former name of SingleClient.
//
// Deprecated: use SingleClient.
type Solo = SingleClient

// SoloStep is the former name of SingleClientStep.
//
// Deprecated: use SingleClientStep.
type SoloStep = SingleClientStep

// Medley is the former name of RandomConfig.
//
// Deprecated: use RandomConfig.
type Medley = RandomConfig

// Rebirth is the former name of Recreation.
//
// Deprecated: use Recreation.
type Rebirth = Recreation

// The former names of the constants of a SingleClient.
//
// Deprecated: use SingleClientMaxBytes, and StepPublish and its like.
const (
	SoloMaxBytes = SingleClientMaxBytes
	SoloPublish  = StepPublish
	SoloRead     = StepRead
	SoloInfo     = StepInfo
	SoloUpdate   = StepUpdate
	SoloPurge    = StepPurge
	SoloDelete   = StepDelete
	SoloConsumer = StepConsumer
	SoloFetch    = StepFetch
	SoloAck      = StepAck
)
