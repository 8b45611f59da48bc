package jetstream

import "testing"

func TestOnlyAbandonedUploadsAreForgotten(t *testing.T) {
	var counts byUpload[int]
	count := func(u upload) { counts.put(u, counts.take(u)+1) }
	slow, abandoned := upload{stream: 1, id: 1}, upload{stream: 1, id: 2}
	count(abandoned)
	const chunks = 3
	for i := range uint32(chunks * uploadsPerGeneration) {
		if i%uploadsPerGeneration == 0 {
			count(slow)
		}
		count(upload{stream: 2, id: i})
	}

	if kept := len(counts.recent) + len(counts.older); kept > 2*uploadsPerGeneration {
		t.Errorf("%d counts are kept", kept)
	}
	if got := counts.take(slow); got != chunks {
		t.Errorf("the slow upload has %d chunks, want %d", got, chunks)
	}
	if counts.take(slow) != 0 || counts.take(abandoned) != 0 {
		t.Error("a finished or abandoned upload is still counted")
	}
}
