package jsapi

import (
	"bytes"
	"encoding"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"maps"
	"reflect"
	"slices"
)

// marshal returns the JSON that Go 1.26 writes for v. Digests cover these bytes, so they may not change with the version of Go.
//
// For a byte that is not UTF-8, Go 1.26 writes the escape \ufffd, and later versions write the character U+FFFD. All versions leave a real
// U+FFFD unescaped, so the output cannot be corrected afterwards. The rare document with that character is encoded a second time instead.
func marshal(v any) ([]byte, error) {
	encoded, err := json.Marshal(v)
	if err != nil || !bytes.Contains(encoded, []byte("\ufffd")) {
		return encoded, err
	}
	return jsonv2.Marshal(v, json.DefaultOptionsV1(), jsonv2.WithMarshalers(jsonv2.MarshalToFunc(encodeStrings)))
}

// encodeStrings writes strings, and maps whose keys are strings. It leaves all other values to the encoder.
func encodeStrings(e *jsontext.Encoder, pointer any) error {
	switch pointer.(type) {
	case json.Marshaler, encoding.TextMarshaler, *json.Number:
		return errors.ErrUnsupported
	}

	switch v := reflect.ValueOf(pointer).Elem(); {
	case v.Kind() == reflect.String:
		return e.WriteValue(appendQuoted(nil, v.String()))
	case v.Kind() == reflect.Map && v.Len() > 0 && v.Type().Key().Kind() == reflect.String:
		return encodeMap(e, v)
	}
	return errors.ErrUnsupported
}

// encodeMap sorts the keys by their own bytes. The encoder would replace the invalid bytes first.
func encodeMap(e *jsontext.Encoder, m reflect.Value) error {
	members := make(map[string]any, m.Len())
	for key, value := range m.Seq2() {
		members[key.String()] = value.Interface()
	}

	if err := e.WriteToken(jsontext.BeginObject); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(members)) {
		if err := e.WriteValue(appendQuoted(nil, key)); err != nil {
			return err
		}
		if err := jsonv2.MarshalEncode(e, members[key]); err != nil {
			return err
		}
	}
	return e.WriteToken(jsontext.EndObject)
}
