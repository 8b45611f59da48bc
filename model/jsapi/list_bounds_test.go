package jsapi

import (
	"fmt"
	"strings"
	"testing"
)

func TestAcceptedConfigurationFitsIntoARequest(t *testing.T) {
	largest := StreamConfig{Description: strings.Repeat("x", DescriptionBytesMax)}
	largest.Metadata = map[string]string{"k": strings.Repeat("x", MetadataBytesMax-100)}
	for i := range SubjectsMax {
		largest.Subjects = append(largest.Subjects, fmt.Sprintf("%062d.>", i))
	}
	escaped := StreamConfig{Metadata: map[string]string{"k": strings.Repeat("\x01", RequestBytesMax/6)}}
	var defaulted StreamConfig // each transform gets an empty destination
	for i := range 4 {
		source := &StreamSource{Name: fmt.Sprint("O", i)}
		for j := range TransformsMax {
			source.SubjectTransforms = append(source.SubjectTransforms, SubjectTransform{Source: fmt.Sprint(j)})
		}
		defaulted.Sources = append(defaulted.Sources, source)
	}
	for i, c := range []StreamConfig{largest, escaped, defaulted} {
		c.Name = "S"
		err := c.Normalize(&Limits{Account: Unlimited()}, false)
		if (err == nil) != (i == 0) || err != nil && !strings.Contains(err.Description, "with its defaults") {
			t.Errorf("configuration %d: %v", i, err)
		}
	}
}
