package natsstore

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"

	"golang.org/x/crypto/chacha20"
	"golang.org/x/crypto/chacha20poly1305"

	"weir/spec/assert"
)

// sealedSeedBytes is what follows the nonce in a key file. The size of the nonce tells the cipher.
const sealedSeedBytes = 32 + 16

// fileKey is an opened key file. A nil one stands for files without encryption.
type fileKey struct{ seed, nonce []byte }

// openKey opens a key file with the first of the configured keys that fits.
func openKey(file []byte, context string, keys []string) (*fileKey, error) {
	nonceBytes := len(file) - sealedSeedBytes
	if nonceBytes != aes.BlockSize && nonceBytes != chacha20.NonceSizeX {
		return nil, malformed(fmt.Sprintf("its key file has %d bytes", len(file)))
	}

	nonce, sealed := file[:nonceBytes], file[nonceBytes:]
	for _, key := range keys {
		mac := hmac.New(sha256.New, []byte(key))
		mac.Write([]byte(context))
		outer := fileKey{seed: mac.Sum(nil), nonce: nonce}
		if seed, err := outer.aead().Open(nil, nonce, sealed, nil); err == nil {
			return &fileKey{seed: seed, nonce: nonce}, nil
		}
	}
	return nil, ErrKey
}

func (k *fileKey) aead() cipher.AEAD {
	if len(k.nonce) == aes.BlockSize {
		return must(cipher.NewGCMWithNonceSize(must(aes.NewCipher(k.seed)), aes.BlockSize))
	}
	return must(chacha20poly1305.NewX(k.seed))
}

const errUndecryptable = malformed("it does not decrypt with its key file")

// unseal decrypts, in place, a file that begins with its nonce.
func (k *fileKey) unseal(data []byte) ([]byte, error) {
	if k == nil {
		return data, nil
	}
	if len(data) < len(k.nonce) {
		return nil, errUndecryptable
	}
	return k.unsealWith(data[:len(k.nonce)], data[len(k.nonce):])
}

func (k *fileKey) unsealWith(nonce, sealed []byte) ([]byte, error) {
	plain, err := k.aead().Open(sealed[:0], nonce, sealed, nil)
	if err != nil {
		return nil, errUndecryptable
	}
	return plain, nil
}

// decryptBlock decrypts a block in place.
func (k *fileKey) decryptBlock(data []byte) {
	if len(k.nonce) == aes.BlockSize {
		cipher.NewCTR(must(aes.NewCipher(k.seed)), k.nonce).XORKeyStream(data, data)
		return
	}
	must(chacha20.NewUnauthenticatedCipher(k.seed, k.nonce)).XORKeyStream(data, data)
}

func must[T any](value T, err error) T {
	assert.True(err == nil, "openKey has checked the sizes of seed and nonce")
	return value
}
