package importer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nats.go"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/model/mqtt"
)

var errSessionsExist = errors.New("devices have connected, and so have created " + mqtt.StreamName +
	"; --replace gives up its sessions and messages for those of the backup")

// RestoreSessions restores the MQTT sessions from the directory of a backup of their stream or account. With replace it deletes the present
// ones, once it has read the whole backup, and again if a device creates the stream anew before the restore has taken the name.
func RestoreSessions(ctx context.Context, nc *nats.Conn, dir string, replace bool, out io.Writer) error {
	if _, err := os.Stat(filepath.Join(dir, mqtt.StreamName)); err == nil {
		dir = filepath.Join(dir, mqtt.StreamName)
	}
	info, err := checkSessionBackup(dir)
	if err != nil {
		return fmt.Errorf("read the backup in %s: %w", dir, err)
	}

	m := &migration{Options: &Options{To: nc, Out: out}, name: mqtt.StreamName, target: api{nc: nc}, replace: replace}
	if err := m.checkSessionTarget(ctx); err != nil {
		return err
	}
	if err := m.sendBackup(ctx, dir, info); err != nil {
		if m.deleted {
			return fmt.Errorf("%w; the former sessions and retained messages are already deleted, so remove the cause and restore again", err)
		}
		return err
	}

	// The backup of a single server brings its one replica into a cluster.
	if nc.ConnectedClusterName() != "" && string(info.rawConfig["num_replicas"]) == "1" {
		m.say("has only one replica; in a cluster, run `nats stream edit '%s' --replicas 3`", m.name)
	}
	return nil
}

// sendBackup restores the stream from the archive in dir.
func (m *migration) sendBackup(ctx context.Context, dir string, info *streamInfo) error {
	to, err := m.beginRestore(ctx, info)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	defer to.abort()

	sent, told := 0, time.Now()
	to.packed = nil // the file has its own start
	err = readArchive(dir, func(chunk []byte) error {
		if time.Since(told) >= progressEvery {
			told = time.Now()
			m.say("%d MiB sent", sent>>20)
		}
		sent += len(chunk)
		to.packed = append(to.packed, chunk...)
		return to.flush(ctx)
	})
	if err != nil {
		return err
	}
	return to.confirm(ctx)
}

// checkSessionTarget finds out, before anything is deleted, whether the target can take sessions.
func (m *migration) checkSessionTarget(ctx context.Context) error {
	// No client id has a NUL, so this ends no session. But it needs the same cluster version as the restore.
	if err := m.target.call(ctx, "MQTT.SESSION.DELETE", jsapi.MQTTSessionRequest{ClientID: "\x00"}, &struct{}{}); err != nil {
		return fmt.Errorf("ask whether the server can restore sessions: %w", err)
	}

	present, err := m.target.info(ctx, m.name)
	switch {
	case refused(err, jsapi.CodeStreamNotFound):
		return nil
	case err != nil:
		return err
	case !m.replace && !m.target.discardExpendableSessions(ctx):
		return errSessionsExist
	}
	m.Replicas = present.Config.Replicas
	return nil
}

// DiscardExpendableSessions deletes the stream of the MQTT sessions if only leaf connections have used it, and reports whether it has. A leaf
// connection creates that stream as soon as the other end has sessions, and it would stand in the way of a restore.
func (c Client) DiscardExpendableSessions(ctx context.Context) bool {
	return c.api.discardExpendableSessions(ctx)
}

func (a api) discardExpendableSessions(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout/3) // nats-server does not answer
	defer cancel()

	var sessions jsapi.MQTTSessionsResponse
	if err := a.call(ctx, "MQTT.SESSION.LIST", jsapi.MQTTSessionRequest{}, &sessions); err != nil || !sessions.Expendable {
		return false
	}
	return a.call(ctx, "STREAM.DELETE."+mqtt.StreamName, struct{}{}, &struct{}{}) == nil
}

// checkSessionBackup returns the info of a backup, if that is whole and has sessions.
func checkSessionBackup(dir string) (*streamInfo, error) {
	document, err := os.ReadFile(filepath.Join(dir, InfoFile))
	if err != nil {
		return nil, err
	}
	var saved struct{ Config map[string]json.RawMessage }
	if err := json.Unmarshal(document, &saved); err != nil {
		return nil, err
	}

	var reader archive.Reader
	err = readArchive(dir, func(chunk []byte) error {
		reader.Feed(chunk)
		for {
			batch, err := reader.Read()
			if batch.State != nil && len(batch.State.MQTT) == 0 {
				return errors.New("it holds no MQTT sessions")
			}
			if err != nil || !batch.More {
				return err
			}
		}
	})
	if err != nil {
		return nil, err
	}
	return &streamInfo{rawConfig: saved.Config}, reader.Complete()
}

func readArchive(dir string, take func(chunk []byte) error) error {
	file, err := os.Open(filepath.Join(dir, ArchiveFile))
	if err != nil {
		return err
	}
	defer file.Close()

	chunk := make([]byte, chunkBytes)
	for {
		n, err := file.Read(chunk)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := take(chunk[:n]); err != nil {
			return err
		}
	}
}
