package workload

import "testing"

func TestErrorOfAMirrorIsNoErrorOfTheResponse(t *testing.T) {
	const failure = `"error":{"code":503,"err_code":10023}`
	if !isError([]byte(`{` + failure + `}`)) {
		t.Error("a refusal is not taken for an error")
	}
	if isError([]byte(`{"mirror":{` + failure + `}}`)) {
		t.Error("the info of a stream whose mirror has failed is taken for an error")
	}
}
