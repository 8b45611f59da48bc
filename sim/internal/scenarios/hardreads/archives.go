package hardreads

import (
	"encoding/json"
	"slices"

	"weir/model/archive"
	"weir/sim/internal/keyed"
	"weir/sim/internal/sites"
	"weir/sim/internal/snappy"
)

// backup reads the stream into an archive.
func (s *story) backup() {
	s.fill()
	s.readCorrupt("a backup", func() reading {
		got, _ := s.download()
		return got
	})
}

// download takes a backup. It also returns the archive's entries without their frames: the state, and then each message.
func (s *story) download() (got reading, entries [][]byte) {
	var data []byte
	ended := false
	inbox := s.listen(func(chunk *sites.Message) {
		data = append(data, chunk.Payload...)
		ended = len(chunk.Payload) == 0
		if chunk.Reply != "" {
			s.client.Publish(chunk.Reply, nil)
		}
	})
	s.request("STREAM.SNAPSHOT."+s.name, `{"deliver_subject":%q}`, inbox)
	s.Await(patience, func() bool { return ended })

	var r archive.Reader
	r.Feed(data)
	for {
		batch, err := r.Read()
		if batch.State != nil {
			entries = append(entries, batch.State.Append(nil))
		}
		for i := range batch.Messages {
			got.payloads = append(got.payloads, string(batch.Messages[i].Payload))
			entries = append(entries, archive.AppendMessage(nil, &batch.Messages[i]))
		}
		if err != nil || !batch.More {
			got.complete = err == nil && r.Complete() == nil
			return got, entries
		}
	}
}

// cutArchive restores an archive that ends early, between two frames or within one. That must leave no stream.
func (s *story) cutArchive() {
	s.fill()
	got, entries := s.download()
	if !got.complete {
		s.Fail(sites.NoProgress, "the backup of %s has failed", s.name)
		return
	}
	s.client.API("$JS.API.STREAM.DELETE."+s.name, "", nil)

	kept := s.rand.Between(1, len(entries)-1)
	front := archive.Encoder(snappy.Encode).AppendFrames(archive.AppendFrameStart(nil), slices.Concat(entries[:kept]...))
	whole := archive.Encoder(snappy.Encode).AppendFrames(slices.Clone(front), archive.AppendEnd(slices.Concat(entries[kept:]...)))
	cut := keyed.Pick(s.rand, len(front), s.rand.Between(1, len(whole)-1))
	if s.upload(whole[:cut]) || s.request("STREAM.INFO."+s.name, "").Succeeded() {
		s.Fail("restored-in-part", "%s has been restored from the first %d of the %d bytes of its archive", s.name, cut, len(whole))
	}

	// The whole archive shows that the cut was the reason for the refusal.
	s.Sleep(patience / 4)
	if !s.upload(whole) {
		s.Fail("restore-refused", "the archive of %s is refused after an attempt that was cut off", s.name)
	}
	s.check("the restored stream", s.getBatch(s.name, wholeBatch))
}

// upload reports whether the server has restored the stream from an archive.
func (s *story) upload(data []byte) bool {
	var begun struct {
		Subject string `json:"deliver_subject"`
	}
	answer := s.request("STREAM.RESTORE."+s.name, `{"config":%s}`, s.config())
	if !answer.Succeeded() || json.Unmarshal(answer.Payload, &begun) != nil {
		return false
	}
	s.client.Request(begun.Subject, data, repairTime)
	return s.client.Request(begun.Subject, nil, repairTime).Succeeded()
}
