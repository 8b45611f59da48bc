package jsapi

import (
	"strconv"
	"strings"
	"testing"
)

// TestConfigurationsAroundTheirBounds tries each bound with one less, with exactly as much, and with one more. Only the last is refused.
func TestConfigurationsAroundTheirBounds(t *testing.T) {
	text := func(n int) string { return strings.Repeat("x", n) }
	stream := func(c StreamConfig) bool {
		c.Name = "S"
		return c.Normalize(&Limits{Account: Unlimited()}, false) == nil
	}
	transformed := func(n int) *StreamSource {
		s := &StreamSource{Name: "O", SubjectTransforms: make([]SubjectTransform, n)}
		for i := range n {
			s.SubjectTransforms[i].Source = strconv.Itoa(i)
		}
		return s
	}
	for _, c := range []struct {
		name    string
		bound   int
		accepts func(n int) bool
	}{
		{"replicas", ReplicasMax, func(n int) bool {
			return (&StreamConfig{Replicas: n}).normalizeLimits(&Limits{Account: Unlimited()}, false) == nil
		}},
		{"metadata", MetadataBytesMax, func(n int) bool { return stream(StreamConfig{Metadata: map[string]string{"k": text(n - 1)}}) }},
		{"sources", SourcesMax, func(n int) bool {
			var c StreamConfig
			for i := range n {
				c.Sources = append(c.Sources, &StreamSource{Name: strconv.Itoa(i)})
			}
			return stream(c)
		}},
		{"transforms", TransformsMax, func(n int) bool { return stream(StreamConfig{Mirror: transformed(n)}) }},
		{"filter of a mirror", CopySubjectBytesMax, func(n int) bool {
			return stream(StreamConfig{Mirror: &StreamSource{Name: "O", FilterSubject: text(n)}})
		}},
		{"index name of a source", SourceNameBytesMax, func(n int) bool {
			s := transformed(100)
			for i, missing := 0, n-len(s.IndexName()); missing > 0; i++ {
				s.SubjectTransforms[i].Source += text(min(missing, 1000))
				missing -= 1000
			}
			return stream(StreamConfig{Sources: []*StreamSource{s}})
		}},
		{"comparisons with deliver prefixes", prefixChecksMax, func(n int) bool {
			c := StreamConfig{Subjects: []string{text(n - 1)}, Sources: []*StreamSource{{Name: "O", External: &ExternalStream{DeliverPrefix: "d"}}}}
			return c.checkCopyBounds(nil, false) == nil
		}},
		{"tokens of filters", FilterTokensMax, func(n int) bool {
			var c ConsumerConfig
			for ; n > 0; n -= 100 {
				c.FilterSubjects = append(c.FilterSubjects, strconv.Itoa(n)+strings.Repeat(".a", min(n, 100)-1))
			}
			return c.checkListBounds(nil, nil) == nil
		}},
		{"dead-letter subject", deadLetterSubjectMax, func(n int) bool {
			c := ConsumerConfig{FilterSubject: "s.work", Metadata: map[string]string{MetadataDeadLetter: "s." + text(n-2)}}
			return !strings.Contains(deadLetterProblem(&c, &StreamConfig{Subjects: []string{"s.>"}}), "valid subject")
		}},
	} {
		for n := c.bound - 1; n <= c.bound+1; n++ {
			if got := c.accepts(n); got != (n <= c.bound) {
				t.Errorf("%s: size %d with a bound of %d is accepted: %t", c.name, n, c.bound, got)
			}
		}
	}
}
