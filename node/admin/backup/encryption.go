package backup

import (
	"context"
	"errors"
	"fmt"

	"weir/model/jsapi"
	"weir/node/admin/blob"
	"weir/node/admin/importer"
	"weir/node/admin/points"
)

// errEncryptionUnknown keeps a new backup from being created until the server answers.
var errEncryptionUnknown = errors.New("ask the server whether it encrypts its data")

// Create is points.Create, but refuses to begin a backup without a key if the server encrypts its data. A backup that exists is opened as
// it is, and the server is not asked.
func (o *Options) Create(ctx context.Context, store blob.Store, key *points.Key) (*points.Repository, error) {
	if key != nil || o.Unencrypted {
		return points.Create(ctx, store, key)
	}

	switch _, err := points.Open(ctx, store, nil); {
	case errors.Is(err, points.ErrNoBackup):
		encrypts, err := serverEncrypts(ctx, o.Server)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errEncryptionUnknown, err)
		}
		if encrypts {
			return nil, fmt.Errorf("the server encrypts its data, and anybody could read a backup in %s: pass --key with a file from "+
				"`weir backup keygen`, or --unencrypted", store)
		}
	case err != nil:
		return nil, err
	}
	return points.Create(ctx, store, nil)
}

// serverEncrypts asks with STREAM.NAMES, which every user who makes backups may send. nats-server and Weir up to 0.13.0 cannot tell. They
// ignore or refuse the question, and count as not encrypted.
func serverEncrypts(ctx context.Context, server importer.Client) (bool, error) {
	var response struct {
		Encrypted bool `json:"weir_encrypted"`
	}
	err := server.Call(ctx, "STREAM.NAMES", map[string]bool{"weir_encryption": true}, &response)
	if importer.Refused(err, jsapi.CodeInvalidJSON) {
		return false, nil
	}
	return response.Encrypted, err
}
