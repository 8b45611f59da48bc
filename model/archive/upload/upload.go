// Package upload is the client's side of restores: the order of the streams, and the transfer of an archive. It does no I/O itself.
package upload

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"weir/model/jsapi"
)

// Requester sends a request, and returns the body of the reply.
type Requester func(subject string, body []byte) ([]byte, error)

// Refusal is an error of the JetStream API.
type Refusal struct{ Cause *jsapi.Error }

// Error implements error.
func (r *Refusal) Error() string { return fmt.Sprintf("%s (%d)", r.Cause.Description, r.Cause.ErrCode) }

// Decode decodes a reply of the JetStream API into out, or returns its Refusal.
func Decode(reply []byte, out any) error {
	var outcome jsapi.Response
	if err := json.Unmarshal(reply, &outcome); err != nil {
		return fmt.Errorf("answer of %d bytes: %w", len(reply), err)
	}
	if outcome.Error != nil {
		return &Refusal{outcome.Error}
	}
	return json.Unmarshal(reply, out)
}

// Transfer sends one archive to a server that has accepted a STREAM.RESTORE.
type Transfer struct {
	// Subject is the deliver subject of the server's answer.
	Subject string
	// ChunkBytes is the size of the largest request. It must be positive.
	ChunkBytes int
	// State is that of the restored stream, once Confirm has succeeded.
	State jsapi.StreamState
	// NextSeq is then the sequence to which the stream will skip, or 0.
	NextSeq uint64

	ended bool
}

// Send sends the next bytes of the archive.
func (t *Transfer) Send(request Requester, data []byte) error {
	for chunk := range slices.Chunk(data, t.ChunkBytes) {
		if err := t.send(request, chunk); err != nil {
			return err
		}
	}
	return nil
}

// Confirm says that the archive is whole, and waits until the stream is restored.
func (t *Transfer) Confirm(request Requester) error {
	if err := t.send(request, nil); err != nil {
		return err
	}
	if !t.ended {
		return errors.New("restore: the server did not confirm the end of the archive")
	}
	return nil
}

// Abort cuts off an unfinished archive, so that the server removes the stream at once and not after a timeout.
func (t *Transfer) Abort(request Requester) {
	if !t.ended {
		_ = t.send(request, nil) // the answer is an error
	}
}

// SendAll sends the archive that write produces, and confirms it.
func (t *Transfer) SendAll(request Requester, write func(io.Writer) error) error {
	chunks := bufio.NewWriterSize(writer{t, request}, t.ChunkBytes)
	if err := write(chunks); err != nil {
		return err
	}
	if err := chunks.Flush(); err != nil {
		return err
	}
	return t.Confirm(request)
}

func (t *Transfer) send(request Requester, chunk []byte) error {
	reply, err := request(t.Subject, chunk)

	// A reply has a body only when the restore has ended, well or not.
	if err == nil && len(reply) > 0 {
		t.ended = true
		err = Decode(reply, &struct {
			State   *jsapi.StreamState
			NextSeq *uint64 `json:"weir_next_seq"`
		}{&t.State, &t.NextSeq})
	}
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	return nil
}

type writer struct {
	to      *Transfer
	request Requester
}

// Write implements io.Writer.
func (w writer) Write(data []byte) (int, error) {
	if err := w.to.Send(w.request, data); err != nil {
		return 0, err
	}
	return len(data), nil
}
