package cryptfs

import (
	"bytes"
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/crypto/chacha20poly1305"

	"weir/disk/record"
	"weir/spec/assert"
)

// Cipher is an authenticated encryption algorithm. The values are stored in files.
type Cipher uint32

// The ciphers.
const (
	ChaCha Cipher = iota // ChaCha20-Poly1305
	AES                  // AES-256-GCM
)

// String returns the name of the algorithm.
func (c Cipher) String() string {
	if c == AES {
		return "AES-GCM"
	}
	return "ChaCha20-Poly1305"
}

func (c Cipher) newAEAD(key []byte) (cipher.AEAD, error) {
	if c == ChaCha {
		return chacha20poly1305.New(key)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

const keyBytes = 32

// Keyring holds the data keys of a directory. The newest one encrypts; all of them decrypt. It must not change while an FS uses it.
type Keyring struct {
	// Cipher encrypts new cells. It is not stored with the keyring: each cell names its own.
	Cipher Cipher
	// Converting is set while the directory may still have plaintext files.
	Converting bool

	keys [][]byte // numbered from 1, so that a hole names no key
}

// AddKey adds a data key. seed must be random and never be used again.
func (k *Keyring) AddKey(seed record.Seed) { k.keys = append(k.keys, seed[:]) }

// newLabel names a new derived key.
func (k *Keyring) newLabel(salts *record.Source) (label [labelBytes]byte) {
	assert.True(len(k.keys) > 0, "a keyring has a key")
	binary.LittleEndian.PutUint32(label[0:], uint32(k.Cipher))
	binary.LittleEndian.PutUint32(label[4:], uint32(len(k.keys)))
	for salt := label[8:]; len(salt) > 0; {
		random := salts.Next()
		salt = salt[copy(salt, random[:]):]
	}
	return label
}

// derive returns the key that a label names. The label may be damaged.
func (k *Keyring) derive(label [labelBytes]byte) cellKey {
	c, number := Cipher(binary.LittleEndian.Uint32(label[0:])), binary.LittleEndian.Uint32(label[4:])
	if c > AES || number == 0 || number > uint32(len(k.keys)) {
		return cellKey{label: label}
	}
	key, err := hkdf.Expand(sha256.New, k.keys[number-1], string(label[:]), keyBytes)
	assert.True(err == nil, "HKDF yields one hash")
	aead, err := c.newAEAD(key)
	assert.True(err == nil, "a derived key has the size that the cipher needs")
	return cellKey{label, aead}
}

// A sealed keyring consists of: magic, PBKDF2 iterations (4 bytes), salt (32), the Converting flag (1) and the data keys under AES-GCM,
// and a CRC-32C, which distinguishes damage from a wrong passphrase. Every salt is used once, so the nonce is constant.
const (
	keyringMagic     = "WEIRkey1"
	keyringSaltAt    = len(keyringMagic) + 4
	keyringHeadBytes = keyringSaltAt + len(record.Seed{})
	keyringSumBytes  = 4

	iterationsDefault = 600_000
	iterationsMax     = 100 * iterationsDefault
)

// ErrWrongKey is returned for an intact keyring that was sealed with another passphrase.
var ErrWrongKey = errors.New("wrong encryption key")

var errDamagedKeyring = fmt.Errorf("damaged keyring: %w", record.ErrCorrupt)

// Seal encrypts the keyring with a passphrase. iterations is the cost of PBKDF2-SHA-256; 0 selects the default. salt must be random and
// never be used again.
func (k *Keyring) Seal(passphrase string, iterations uint32, salt record.Seed) ([]byte, error) {
	head := binary.LittleEndian.AppendUint32([]byte(keyringMagic), cmp.Or(iterations, iterationsDefault))
	head = append(head, salt[:]...)
	aead, err := keyringAEAD(passphrase, head)
	if err != nil {
		return nil, err
	}
	plain := append([]byte{0}, slices.Concat(k.keys...)...)
	if k.Converting {
		plain[0] = 1
	}
	sealed := aead.Seal(slices.Clone(head), make([]byte, nonceBytes), plain, head)
	return binary.LittleEndian.AppendUint32(sealed, record.Checksum(0, sealed)), nil
}

// OpenKeyring decrypts the result of Seal. It fails with ErrWrongKey, or with an error that wraps record.ErrCorrupt.
func OpenKeyring(sealed []byte, passphrase string) (*Keyring, error) {
	end := len(sealed) - keyringSumBytes
	if end < keyringHeadBytes+1+keyBytes+tagBytes || !bytes.HasPrefix(sealed, []byte(keyringMagic)) ||
		record.Checksum(0, sealed[:end]) != binary.LittleEndian.Uint32(sealed[end:]) {
		return nil, errDamagedKeyring
	}
	head := sealed[:keyringHeadBytes]
	aead, err := keyringAEAD(passphrase, head)
	if err != nil {
		return nil, err
	}
	plain, err := aead.Open(nil, make([]byte, nonceBytes), sealed[keyringHeadBytes:end], head)
	if err != nil {
		return nil, ErrWrongKey
	}
	return &Keyring{Converting: plain[0] != 0, keys: slices.Collect(slices.Chunk(plain[1:], keyBytes))}, nil
}

func keyringAEAD(passphrase string, head []byte) (cipher.AEAD, error) {
	iterations := binary.LittleEndian.Uint32(head[len(keyringMagic):])
	if iterations > iterationsMax {
		return nil, errDamagedKeyring
	}
	key, err := pbkdf2.Key(sha256.New, passphrase, head[keyringSaltAt:], int(iterations), keyBytes)
	if err != nil {
		return nil, err
	}
	return AES.newAEAD(key)
}
