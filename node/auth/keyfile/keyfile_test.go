package keyfile

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/nats-io/nkeys"
)

func inUTF16(text string, order binary.AppendByteOrder) string {
	var file []byte
	for _, unit := range utf16.Encode([]rune("\uFEFF" + text)) {
		file = order.AppendUint16(file, unit)
	}
	return string(file)
}

// variants returns the ways in which people save a text.
func variants(text string) map[string]string {
	ending := func(end string) string { return strings.ReplaceAll(text, "\n", end) }
	return map[string]string{
		"as issued":        text,
		"no last line end": strings.TrimSpace(text),
		"CRLF":             ending("\r\n"),
		"CR":               ending("\r"),
		"trailing blanks":  ending(" \t\u00a0\u200b\n"),
		"blank lines":      "\n" + ending("\n \n"),
		"indented":         "  " + ending("\n  "),
		"byte order mark":  "\uFEFF" + text,
		"UTF-16LE":         inUTF16(ending("\r\n"), binary.LittleEndian),
		"UTF-16BE":         inUTF16(text, binary.BigEndian),
	}
}

func block(kind, text string) string {
	return "-----BEGIN " + kind + "-----\n" + text + "\n------END " + kind + "------\n\n"
}

func newSeed(t *testing.T) string {
	pair, err := nkeys.CreateUser(nkeys.AlgEd25519)
	if err != nil {
		t.Fatal(err)
	}
	seed, _ := pair.Seed()
	return string(seed)
}

func TestFilesAreReadAsPeopleSaveThem(t *testing.T) {
	const token = "eyJ0.eyJ1.c2ln"
	seed := newSeed(t)
	credentials := block("NATS USER JWT", token) + "Keep this secret.\n\n" + block("USER NKEY SEED", seed)

	for name, file := range variants(credentials) {
		if got, err := JWT([]byte(file)); got != token {
			t.Errorf("%s: the JWT is %q, %v", name, got, err)
		}
	}
	for _, text := range []string{credentials, seed + "\n"} {
		for name, file := range variants(text) {
			pair, err := Key([]byte(file))
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if got, _ := pair.Seed(); string(got) != seed {
				t.Errorf("%s: another seed", name)
			}
		}
	}
}

func TestNothingElsePassesAsAJWT(t *testing.T) {
	seed := newSeed(t)
	for _, text := range []string{"", seed + "\n", block("USER NKEY SEED", seed), "eyJ0.eyJ1.c2ln\n" + seed + "\n"} {
		for name, file := range variants(text) {
			if got, err := JWT([]byte(file)); err == nil {
				t.Errorf("%s: %q passes as a JWT", name, got)
			}
		}
	}
}

func TestPostQuantumSeedIsRead(t *testing.T) {
	pair, err := nkeys.CreatePair(nkeys.PrefixByteUser, nkeys.AlgMLDSA44)
	if err != nil {
		t.Fatal(err)
	}
	seed, _ := pair.Seed()
	if got, err := Key(append(seed, "\r\n"...)); err != nil || got.Algorithm() != nkeys.AlgMLDSA44 {
		t.Errorf("the key is not read: %v", err)
	}
}
