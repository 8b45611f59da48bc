package multiraft_test

import (
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/multiraft/multirafttest"
)

func TestUpdateOfCompressionAppliesToTheNextMessage(t *testing.T) {
	const size = 100_000
	s := multirafttest.New(jsapi.StreamConfig{})
	stored := func(compression jsapi.Compression) int {
		config := *s.Stream.Entry.Config
		config.Compression = compression
		s.Apply(s.Groups.CatalogGroup(), new(meta.View).Update("A", &config, s.Stream.Account.Limits()))
		before := s.Stream.Index.MemoryBytes()
		s.Store(strings.Repeat("a", size))
		return s.Stream.Index.MemoryBytes() - before
	}
	if on, off := stored(jsapi.S2Compression), stored(jsapi.NoCompression); on > size/2 || off < size/2 {
		t.Errorf("a message of %d bytes takes %d with compression and %d without", size, on, off)
	}
}
