package multiraft

import (
	"weir/disk/msgstore"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/stream"
)

func (l *lifecycle) streamOptions(entry *meta.Stream, config *jsapi.StreamConfig, version uint64) stream.Options {
	return stream.Options{
		Account: entry.Account, Name: entry.Name, Config: config, ConfigVersion: version,
		Created: entry.Created, Incarnation: uint64(entry.Group), Slice: l.groups.config.Slices.Budget,
	}
}

func (l *lifecycle) newIndex(entry *meta.Stream) *msgstore.Index {
	return msgstore.NewIndex(msgstore.IndexOptions{
		BlockBytes: l.groups.config.BlockBytes, Volatile: l.volatile(entry), Group: entry.Group, Secrets: l.groups.config.BlockSecrets,
		Compress: entry.Config.Compression != jsapi.NoCompression,
	})
}

// volatile reports whether a stream lives in memory only. In a cluster its log and its messages are kept on the disk: a
// replica that forgot what it acknowledged must not vote.
func (l *lifecycle) volatile(entry *meta.Stream) bool {
	return entry.Config.Storage == jsapi.MemoryStorage && !l.groups.clustered()
}
