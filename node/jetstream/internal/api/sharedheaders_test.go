package api

import (
	"bytes"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"weir/model/header"
	"weir/model/readrules"
)

func TestSharedHeadersForgetOnlyWhatIsNotHeld(t *testing.T) {
	third := func(letter string) []byte {
		return header.Append(nil, readrules.SubscriberField, strings.Repeat(letter, SharedHeadersBytes/3))
	}
	a, b, c := third("a"), third("b"), third("c")

	var headers SharedHeaders
	held := headers.Share(0, a)
	headers.Held = slices.Values([]*SharedHeader{nil, held})
	forgotten := headers.Share(0, b)
	if headers.Share(0, c) == nil || headers.Share(0, bytes.Clone(a)) != held || !bytes.Equal(forgotten.Bytes, b) {
		t.Fatal("the third header must take the place of the second, and change no other")
	}
	if headers.Share(forgetHeadersNanos-1, b) != nil {
		t.Error("a header has found room just after a clearing")
	}
	if headers.Share(forgetHeadersNanos, b) == nil {
		t.Error("a header finds no room although a clearing is due")
	}
}

func TestHeadersWithOneChecksumAreNotConfused(t *testing.T) {
	hdr := header.Append(nil, readrules.SubscriberField, strings.Repeat("a", longHeaderBytes))
	headers := SharedHeaders{byChecksum: map[uint32]*SharedHeader{crc32.ChecksumIEEE(hdr): {Bytes: []byte("other rules")}}}
	if shared := headers.Share(0, hdr); shared != nil {
		t.Errorf("the header has become %q", shared.Bytes)
	}
}
