package jsapi

import "maps"

// metadataRestoring marks the configuration of a stream that is being restored from an archive. Clients can not set it.
const metadataRestoring = "_weir.restoring"

// Restoring reports whether the stream is being restored. It is then hidden from clients and accepts only its archive.
func (c *StreamConfig) Restoring() bool {
	if len(c.Metadata) == 0 {
		return false
	}
	_, marked := c.Metadata[metadataRestoring]
	return marked
}

// ForRestore returns a copy of c that is marked as being restored. The token distinguishes restores of the same name.
func (c *StreamConfig) ForRestore(token string) *StreamConfig {
	marked := *c
	marked.Metadata = maps.Clone(c.Metadata)
	if marked.Metadata == nil {
		marked.Metadata = map[string]string{}
	}
	marked.Metadata[metadataRestoring] = token
	return &marked
}

// Restored returns the configuration that a stream has once it is restored.
func (c *StreamConfig) Restored() *StreamConfig {
	plain := *c
	plain.Metadata = maps.Clone(c.Metadata)
	delete(plain.Metadata, metadataRestoring)
	return &plain
}

// WhileRestoring returns the effective configuration. During a restore that is c without the settings that would reject, rewrite or remove
// messages of the archive. Otherwise it is c itself.
func (c *StreamConfig) WhileRestoring() *StreamConfig {
	if !c.Restoring() {
		return c
	}
	open := *c
	open.MaxMsgs, open.MaxBytes, open.MaxMsgsPerSubject, open.MaxConsumers, open.MaxMsgSize = -1, -1, -1, -1, -1
	open.MaxAge, open.FirstSeq, open.Discard, open.DiscardNewPerSubject = 0, 0, DiscardOld, false
	open.Sealed, open.DenyDelete, open.DenyPurge = false, false, false
	open.Mirror, open.Sources, open.SubjectTransform, open.Republish = nil, nil, nil, nil
	open.SubjectDeleteMarkerTTL = 0
	if open.Retention == InterestRetention {
		open.Retention = LimitsRetention
	}
	return &open
}
