package jsapi

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
)

// SubjectCount is the number of messages of one subject.
type SubjectCount struct {
	Subject string
	Msgs    uint64
}

// SubjectCounts lists subjects in ascending order. It is encoded as a JSON object without building a map, as it may have SubjectsPageMax
// elements.
type SubjectCounts []SubjectCount

// MarshalJSON implements json.Marshaler.
func (c SubjectCounts) MarshalJSON() ([]byte, error) {
	size := 2
	for i := range c {
		size += len(c[i].Subject) + len(`"":12345,`)
	}
	return append(c.AppendMembers(append(make([]byte, 0, size), '{')), '}'), nil
}

// AppendMembers appends the members of the JSON object, without the braces.
func (c SubjectCounts) AppendMembers(dst []byte) []byte {
	for i := range c {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendKey(dst, c[i].Subject)
		dst = append(dst, ':')
		dst = strconv.AppendUint(dst, c[i].Msgs, 10)
	}
	return dst
}

// appendKey appends a JSON string as package json writes it.
func appendKey(dst []byte, text string) []byte {
	for i := range len(text) {
		switch b := text[i]; {
		case b < ' ', b > '~', b == '"', b == '\\', b == '<', b == '>', b == '&':
			return AppendJSON(dst, text)
		}
	}
	return append(append(append(dst, '"'), text...), '"')
}

// UnmarshalJSON implements json.Unmarshaler.
func (c *SubjectCounts) UnmarshalJSON(data []byte) error {
	var bySubject map[string]uint64
	if err := json.Unmarshal(data, &bySubject); err != nil {
		return err
	}
	*c = nil
	for _, subject := range slices.Sorted(maps.Keys(bySubject)) {
		*c = append(*c, SubjectCount{subject, bySubject[subject]})
	}
	return nil
}
